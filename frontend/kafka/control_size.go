package kafka

import (
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/frontend"
)

// kmsg allocates a struct for every array element that a request claims, so a decoded body can be
// decodedFactor times its size. A body above controlBodyBytesMax is therefore decoded only after a
// pass over its outline has counted the elements.
const (
	controlBytesMaxDefault = 32 << 20
	// controlElementsMin is the lowest bound on the array elements and tagged fields of a request.
	controlElementsMin = 500_000
	// groupBytesMin is what a group without a name or offsets counts towards the limit on groups.
	groupBytesMin = 512
)

// controlElementsMax lets a request name every group that fits into groupsBytesMax.
func controlElementsMax(groupsBytesMax int64) int {
	return int(min(max(groupsBytesMax/groupBytesMin, controlElementsMin), math.MaxInt32))
}

// outlines describe the APIs whose requests grow large in ordinary use.
var outlines = map[kmsg.Key]func(*outline){
	kmsg.JoinGroup: func(o *outline) {
		o.text(0).skip(0, 4).skip(1, 4).text(0).text(5).text(0).structs(func() { o.text(0).nullableBytes() }).text(8)
	},
	kmsg.SyncGroup: func(o *outline) {
		o.text(0).skip(0, 4).text(0).text(3).text(5).text(5).structs(func() { o.text(0).nullableBytes() })
	},
	kmsg.OffsetCommit: func(o *outline) {
		o.text(0).skip(0, 4).text(0).text(7).skipUntil(2, 4, 8).structs(func() {
			o.topic(10).structs(func() { o.skip(0, 12).skipUntil(1, 1, 8).skip(6, 4).text(0) })
		})
	},
	kmsg.OffsetFetch: func(o *outline) {
		topic := func() { o.topic(10).int32s() }
		if o.version < 8 {
			o.text(0).structs(topic)
		} else {
			o.structs(func() { o.text(0).text(9).skip(9, 4).structs(topic) })
		}
		o.skip(7, 1)
	},
	kmsg.ListOffsets: func(o *outline) {
		o.skip(0, 4).skip(2, 1).structs(func() { o.text(0).structs(func() { o.skip(0, 12).skip(4, 4) }) }).skip(10, 4)
	},
	kmsg.Metadata: func(o *outline) {
		o.structs(func() { o.skip(10, 16).text(0) }).skip(4, 1).skipUntil(8, 10, 1).skip(8, 1)
	},
	kmsg.CreateTopics: func(o *outline) {
		o.structs(func() {
			o.text(0).skip(0, 6).structs(func() { o.skip(0, 4).int32s() }).structs(func() { o.text(0).text(0) })
		}).skip(0, 5)
	},
	kmsg.DescribeConfigs: func(o *outline) {
		o.structs(func() { o.skip(0, 1).text(0).texts() }).skip(0, 1).skip(3, 1)
	},
	kmsg.AlterConfigs: func(o *outline) {
		o.structs(func() { o.skip(0, 1).text(0).structs(func() { o.text(0).text(0) }) }).skip(0, 1)
	},
	kmsg.IncrementalAlterConfigs: func(o *outline) {
		o.structs(func() { o.skip(0, 1).text(0).structs(func() { o.text(0).skip(0, 1).text(0) }) }).skip(0, 1)
	},

	// Requests that may name every group or transactional id.
	kmsg.DescribeGroups:        func(o *outline) { o.texts().skip(3, 1) },
	kmsg.DeleteGroups:          func(o *outline) { o.texts() },
	kmsg.ConsumerGroupDescribe: func(o *outline) { o.texts().skip(0, 1) },
	kmsg.ShareGroupDescribe:    func(o *outline) { o.texts().skip(0, 1) },
	kmsg.StreamsGroupDescribe:  func(o *outline) { o.texts().skip(0, 1).skip(1, 1) },
	kmsg.DescribeTransactions:  func(o *outline) { o.texts() },
	kmsg.FindCoordinator: func(o *outline) {
		if o.version < 4 {
			o.text(0).skip(1, 1)
		} else {
			o.skip(0, 1).texts()
		}
	},
	kmsg.DescribeShareGroupOffsets: func(o *outline) { o.structs(func() { o.text(0).partitionsByTopic() }) },

	// Requests that may name every topic or partition.
	kmsg.DescribeLogDirs:            func(o *outline) { o.partitionsByTopic() },
	kmsg.DescribeProducers:          func(o *outline) { o.partitionsByTopic() },
	kmsg.ElectLeaders:               func(o *outline) { o.skip(1, 1).partitionsByTopic().skip(0, 4) },
	kmsg.ListPartitionReassignments: func(o *outline) { o.skip(0, 4).partitionsByTopic() },
	kmsg.OffsetDelete:               func(o *outline) { o.text(0).partitionsByTopic() },
	kmsg.AlterPartitionAssignments: func(o *outline) {
		o.skip(0, 4).skip(1, 1).structs(func() { o.text(0).structs(func() { o.skip(0, 4).int32s() }) })
	},
	kmsg.DeleteRecords: func(o *outline) {
		o.structs(func() { o.text(0).structs(func() { o.skip(0, 12) }) }).skip(0, 4)
	},
	kmsg.OffsetForLeaderEpoch: func(o *outline) {
		o.skip(3, 4).structs(func() { o.text(0).structs(func() { o.skip(0, 12) }) })
	},
	kmsg.TxnOffsetCommit: func(o *outline) {
		o.text(0).text(0).skip(0, 10).skip(3, 4).text(3).text(3).structs(func() {
			o.topic(6).structs(func() { o.skip(0, 12).skip(2, 4).text(0) })
		})
	},
	kmsg.DeleteTopics: func(o *outline) {
		if o.version < 6 {
			o.texts()
		} else {
			o.structs(func() { o.text(0).skip(0, 16) })
		}
		o.skip(0, 4)
	},
	kmsg.DescribeTopicPartitions: func(o *outline) {
		o.structs(func() { o.text(0) }).skip(0, 4)
		if hasCursor := o.Int8() != -1; hasCursor {
			o.text(0).skip(0, 4).countTags()
		}
	},
	kmsg.ConsumerGroupHeartbeat: func(o *outline) {
		o.text(0).text(0).skip(0, 4).text(0).text(0).skip(0, 4).texts().text(1).text(0).structs(func() { o.skip(0, 16).int32s() })
	},
	kmsg.ShareGroupHeartbeat: func(o *outline) { o.text(0).text(0).skip(0, 4).text(0).texts() },

	kmsg.CreateACLs: outlineACLs,
	kmsg.DeleteACLs: outlineACLs,
}

func outlineACLs(o *outline) {
	o.structs(func() { o.skip(0, 1).text(0).skip(1, 1).text(0).text(0).skip(0, 2) })
}

// checkControlSize rejects a request that is too large to decode.
func (p *Protocol) checkControlSize(r *request) error {
	limit, name, describe := p.controlBytesMax, "ringlog.request.control.max.bytes", outlines[r.api.key]
	if describe == nil && limit > controlBodyBytesMax {
		limit, name = controlBodyBytesMax, "fixed"
	}
	if len(r.body) > limit {
		return fmt.Errorf("%w: %s request of %d bytes exceeds the limit of %d (%s)", frontend.ErrMalformed, r.api.key.Name(), len(r.body), limit, name)
	}
	if len(r.body) <= controlBodyBytesMax {
		return nil
	}
	o := outline{wire: wire{Reader: kbin.Reader{Src: r.body}, flexible: r.flexible()}, version: r.version, elementsMax: p.controlElementsMax}
	describe(&o)
	o.countTags()
	return o.finish(r.api.key.Name())
}

// outline passes over a request without decoding it. Its methods take the version that introduced
// the field.
type outline struct {
	wire
	version               int16
	elements, elementsMax int
}

func (o *outline) skip(since int16, bytes int) *outline { return o.skipUntil(since, o.version, bytes) }

func (o *outline) skipUntil(since, last int16, bytes int) *outline {
	if since <= o.version && o.version <= last {
		o.Span(bytes)
	}
	return o
}

func (o *outline) text(since int16) *outline {
	if since <= o.version {
		o.hasNullableString()
	}
	return o
}

// topic passes over a topic's name, or its id.
func (o *outline) topic(idSince int16) *outline {
	if idSince <= o.version {
		return o.skip(0, 16)
	}
	return o.text(0)
}

func (o *outline) array(element func()) *outline {
	for left := o.arrayLen(); left > 0 && o.Ok(); left-- {
		o.count()
		element()
	}
	return o
}

func (o *outline) texts() *outline { return o.array(func() { o.text(0) }) }

func (o *outline) partitionsByTopic() *outline { return o.structs(func() { o.text(0).int32s() }) }

func (o *outline) int32s() *outline { return o.array(func() { o.Span(4) }) }

func (o *outline) structs(fields func()) *outline {
	return o.array(func() {
		fields()
		o.countTags()
	})
}

func (o *outline) countTags() {
	if !o.flexible {
		return
	}
	if err := eachTag(&o.Reader, func(uint32, []byte) { o.count() }); err != nil {
		o.fail(err)
	}
}

func (o *outline) count() {
	if o.elements++; o.elements > o.elementsMax {
		o.fail(fmt.Errorf("%w: more than %d elements", frontend.ErrMalformed, o.elementsMax))
	}
}
