package kafka

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/frontend"
)

// kmsg allocates a struct for every array element that a request claims, so a decoded body can be
// decodedFactor times its size. A body above controlBodyBytesMax is therefore decoded only after a
// pass over its outline has counted the elements.
const (
	controlBytesMaxDefault = 32 << 20
	// controlElementsMax bounds array elements and tagged fields together.
	controlElementsMax = 500_000
)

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
		o.structs(func() { o.skip(0, 1).text(0).array(func() { o.text(0) }) }).skip(0, 1).skip(3, 1)
	},
	kmsg.AlterConfigs: func(o *outline) {
		o.structs(func() { o.skip(0, 1).text(0).structs(func() { o.text(0).text(0) }) }).skip(0, 1)
	},
	kmsg.IncrementalAlterConfigs: func(o *outline) {
		o.structs(func() { o.skip(0, 1).text(0).structs(func() { o.text(0).skip(0, 1).text(0) }) }).skip(0, 1)
	},
}

// checkControlSize rejects a request that is too large to decode.
func (p *Protocol) checkControlSize(r *request) error {
	limit, describe := p.controlBytesMax, outlines[r.api.key]
	if describe == nil {
		limit = min(limit, controlBodyBytesMax)
	}
	if len(r.body) > limit {
		return fmt.Errorf("%w: %s request of %d bytes exceeds the limit of %d", frontend.ErrMalformed, r.api.key.Name(), len(r.body), limit)
	}
	if len(r.body) <= controlBodyBytesMax {
		return nil
	}
	o := outline{wire: wire{Reader: kbin.Reader{Src: r.body}, flexible: r.flexible()}, version: r.version}
	describe(&o)
	o.countTags()
	return o.finish(r.api.key.Name())
}

// outline passes over a request without decoding it. Its methods take the version that introduced
// the field.
type outline struct {
	wire
	version  int16
	elements int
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
	if o.elements++; o.elements > controlElementsMax {
		o.fail(fmt.Errorf("%w: more than %d elements", frontend.ErrMalformed, controlElementsMax))
	}
}
