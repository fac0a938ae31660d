package retention

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/bulk"
	"ringlog/internal/base/reqtimeout"
	"ringlog/internal/base/retentiontag"
)

// soon extends "now" to the records that expire before a user could notice the mistake.
const soon = time.Minute

// The special timestamps of ListOffsets.
const (
	latest        = -1
	earliest      = -2
	earliestLocal = -4
)

var (
	errOmitted = errors.New("the leader's response omits a partition")
	errTimeout = errors.New("the request to the leader timed out")
)

// partition is what the leader reports of one log.
type partition struct {
	limits
	topic  string
	number int32
	leader int32

	start, localStart, end int64
	// localBytes is -1 if it is unknown.
	localBytes int64
	// unexpired is the first offset that is younger than the age limit.
	unexpired int64
	err       error
}

// cutoff is the time before which records are past the lower age limit.
func (p *partition) cutoff(now time.Time) int64 {
	return max(now.Add(soon).UnixMilli()-min(p.millis, p.compactMillis), 0)
}

// loss returns the largest number of records that one of the limits removes, and that limit.
func (p *partition) loss() (lost int64, cause string) {
	consider := func(records int64, why string) {
		if records > lost {
			lost, cause = records, why
		}
	}
	if p.millis <= p.compactMillis {
		consider(p.unexpired-p.start, "past a retention of "+duration(p.millis))
	} else {
		consider(p.unexpired-p.start, "that compaction may remove")
	}
	if p.bytes != unlimited {
		consider(p.end-p.start-p.recordsWithin(p.bytes), fmt.Sprintf("past a retention of %d bytes per partition", p.bytes))
	}
	if p.dropsRemote {
		consider(p.localStart-p.start, "only in tiered storage")
	}
	return lost, cause
}

// recordsWithin estimates from the average local record how many fit into a size. It is 0 if there is no average.
func (p *partition) recordsWithin(bytes int64) int64 {
	if p.localBytes <= 0 {
		return 0
	}
	fitting := float64(p.end-p.localStart) * float64(bytes) / float64(p.localBytes)
	return int64(min(fitting, float64(p.end-p.start)))
}

func duration(millis int64) string {
	const day = 24 * 60 * 60 * 1000
	if millis >= day {
		return fmt.Sprintf("%.4gd", float64(millis)/day)
	}
	return (time.Duration(millis) * time.Millisecond).String()
}

// count returns a loss for each topic that has records past its limits.
func count(ctx context.Context, client *kgo.Client, stricter map[string]limits) []Loss {
	admin := kadm.NewClient(client)
	topics, err := bulk.Map(ctx, slices.Sorted(maps.Keys(stricter)), admin.ListTopicsWithInternal)
	if err != nil {
		return []Loss{{Err: fmt.Errorf("listing topics: %w", err)}}
	}
	var partitions []*partition
	for name, topic := range topics {
		if topic.Err != nil {
			partitions = append(partitions, &partition{topic: name, err: topic.Err})
		}
		for number, detail := range topic.Partitions {
			partitions = append(partitions, &partition{limits: stricter[name], topic: name, number: number, leader: detail.Leader, localBytes: -1})
		}
	}
	for part := range slices.Chunk(partitions, bulk.NamesMax) {
		findBounds(ctx, client, part)
		filled := selected(part, func(p *partition) bool { return p.end > p.start })
		findUnexpired(ctx, client, selected(filled, func(p *partition) bool { return min(p.millis, p.compactMillis) != unlimited }))
		findSizes(ctx, admin, selected(filled, func(p *partition) bool { return p.bytes != unlimited }))
	}
	byTopic := map[string]Loss{}
	for _, p := range partitions {
		lost, cause := p.loss()
		if !bulk.IsDeleted(p.err) && (lost > 0 || p.err != nil) {
			sum := byTopic[p.topic]
			byTopic[p.topic] = Loss{p.topic, sum.Records + lost, cmp.Or(sum.Cause, cause), cmp.Or(sum.Err, p.err)}
		}
	}
	return slices.Collect(maps.Values(byTopic))
}

func selected(partitions []*partition, wanted func(*partition) bool) []*partition {
	return slices.DeleteFunc(slices.Clone(partitions), func(p *partition) bool { return !wanted(p) })
}

func findBounds(ctx context.Context, client *kgo.Client, partitions []*partition) {
	at := func(timestamp int64) func(*partition, *offsetRequest) {
		return func(_ *partition, request *offsetRequest) { request.Timestamp = timestamp }
	}
	listOffsets(ctx, client, partitions, at(earliest), func(p *partition, r *offsetResponse) {
		p.start, p.localStart, p.unexpired = r.Offset, r.Offset, r.Offset
	})
	tiered := selected(partitions, func(p *partition) bool { return p.tiered })
	listOffsets(ctx, client, tiered, at(earliestLocal), func(p *partition, r *offsetResponse) { p.localStart = r.Offset })
	listOffsets(ctx, client, partitions, at(latest), func(p *partition, r *offsetResponse) { p.end = r.Offset })
}

// findUnexpired searches by record timestamp. Retention usually counts from the append instead, so the result is then
// corrected by the append times of two segments. The leader knows those only for local segments.
func findUnexpired(ctx context.Context, client *kgo.Client, partitions []*partition) {
	now := time.Now()
	listOffsets(ctx, client, partitions, func(p *partition, r *offsetRequest) { r.Timestamp = p.cutoff(now) }, func(p *partition, r *offsetResponse) {
		p.unexpired = r.Offset
		if r.Offset < 0 {
			p.unexpired = p.end
		}
	})
	byAppend := selected(partitions, func(p *partition) bool { return !p.byRecord && p.millis <= p.compactMillis })

	// A producer's clock was ahead if even the last append to the segment of the first "young" record is past the limit.
	young := selected(byAppend, func(p *partition) bool { return p.unexpired < p.end && p.unexpired >= p.localStart })
	listOffsets(ctx, client, young, func(p *partition, r *offsetRequest) {
		retentiontag.SetRequest(&r.UnknownTags, p.unexpired, math.MaxInt64)
	}, func(p *partition, r *offsetResponse) {
		if last := retentiontag.Response(&r.UnknownTags); !last.IsZero() && last.UnixMilli() < p.cutoff(now) {
			p.unexpired = p.end
		}
	})

	// Old timestamps were written recently if even the first append to the log is within the limit.
	old := selected(byAppend, func(p *partition) bool { return p.unexpired > p.start && p.start == p.localStart })
	listOffsets(ctx, client, old, func(p *partition, r *offsetRequest) {
		retentiontag.SetRequest(&r.UnknownTags, p.start, 0)
	}, func(p *partition, r *offsetResponse) {
		if first := retentiontag.Response(&r.UnknownTags); first.UnixMilli() > p.cutoff(now) {
			p.unexpired = p.start
		}
	})
}

// findSizes leaves a size unknown if the user may not describe the cluster, or the leader does not respond.
func findSizes(ctx context.Context, admin *kadm.Client, partitions []*partition) {
	if len(partitions) == 0 {
		return
	}
	var wanted kadm.TopicsSet
	for _, p := range partitions {
		wanted.Add(p.topic, p.number)
	}
	directories, _ := admin.DescribeAllLogDirs(ctx, wanted)
	for _, p := range partitions {
		if log, found := directories[p.leader].LookupPartition(p.topic, p.number); found {
			p.localBytes = log.Size
		}
	}
}

type (
	offsetRequest  = kmsg.ListOffsetsRequestTopicPartition
	offsetResponse = kmsg.ListOffsetsResponseTopicPartition
)

// listOffsets sends one ListOffsets for the partitions that have no error yet, and records the new errors.
func listOffsets(ctx context.Context, client *kgo.Client, partitions []*partition, fill func(*partition, *offsetRequest), take func(*partition, *offsetResponse)) {
	type place struct {
		topic  string
		number int32
	}
	request, pending := kmsg.NewPtrListOffsetsRequest(), map[place]*partition{}
	for _, p := range selected(partitions, func(p *partition) bool { return p.err == nil }) {
		asked := kmsg.NewListOffsetsRequestTopicPartition()
		asked.Partition, asked.Timestamp = p.number, latest
		fill(p, &asked)
		request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.topic, Partitions: []offsetRequest{asked}})
		pending[place{p.topic, p.number}] = p
		p.err = errOmitted
	}
	if len(pending) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, reqtimeout.Of(client)) // the client would add the request's own timeout
	defer cancel()
	for _, shard := range client.RequestSharded(ctx, request) {
		response, responded := shard.Resp.(*kmsg.ListOffsetsResponse)
		if !responded {
			cause := shard.Err
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				cause = errTimeout
			}
			for _, topic := range shard.Req.(*kmsg.ListOffsetsRequest).Topics {
				for _, asked := range topic.Partitions {
					pending[place{topic.Topic, asked.Partition}].err = cause
				}
			}
			continue
		}
		for _, topic := range response.Topics {
			for i, listed := range topic.Partitions {
				p := pending[place{topic.Topic, listed.Partition}]
				if p == nil {
					continue
				}
				p.err = kerr.ErrorForCode(listed.ErrorCode)
				if p.err == nil {
					take(p, &topic.Partitions[i])
				}
			}
		}
	}
}
