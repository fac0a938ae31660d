package mirror

// A fetch by name cannot tell a topic from one that was recreated with the same leader and epoch. The last copied
// record is therefore fetched again after each such response that would change the copy, and before a promotion.

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
	"ringlog/record"
)

var errOtherTail = errors.New("the source has another record at the last copied offset, as if the topic was recreated")

// tail is the last record of a copy, unless Sum is zero. Bytes is the size of its batch.
type tail struct {
	Offset int64
	Sum    fingerprint
	Bytes  int32
}

func (t tail) known() bool { return t.Sum != fingerprint{} }

func tailOf(batch record.Batch) (tail, error) {
	sum, err := fingerprintAt(batch, batch.LastOffset())
	return tail{batch.LastOffset(), sum, int32(len(batch))}, err
}

// compareTails empties tails, and returns an error for each one that a broker of the source does not confirm.
func (s *source) compareTails(ctx context.Context, node, bytesMax int32, tails map[partitionName]tail) (failures map[partitionName]error, bytes int) {
	failures = map[partitionName]error{}
	for withheld := 0; len(tails) > 0; {
		left := len(tails)
		response, err := s.fetch(ctx, node, tailRequest(tails, bytesMax))
		for i := 0; err == nil && i < len(response.Topics); i++ {
			for _, part := range response.Topics[i].Partitions {
				name := partitionName{response.Topics[i].Topic, part.Partition}
				bytes += len(part.RecordBatches)
				compared, differs, err := compareLast(tails[name].Sum, tails[name].Offset, part.RecordBatches)
				if differs {
					err = errOtherTail
				}
				if err = cmp.Or(kerr.ErrorForCode(part.ErrorCode), err); err != nil {
					failures[name] = err
				}
				if compared || err != nil {
					delete(tails, name)
				}
			}
		}
		if len(tails) < left {
			continue
		}
		if withheld++; err != nil || response.ThrottleMillis <= 0 || withheld == withheldMax {
			for name := range tails {
				failures[name] = cmp.Or(err, errNotListed)
			}
			clear(tails)
		}
	}
	return failures, bytes
}

func tailRequest(tails map[partitionName]tail, bytesMax int32) *kmsg.FetchRequest {
	byTopic := map[string][]kmsg.FetchRequestTopicPartition{}
	for name, t := range tails {
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.FetchOffset, part.PartitionMaxBytes = name.partition, t.Offset, t.Bytes
		byTopic[name.topic] = append(byTopic[name.topic], part)
	}
	request := kmsg.NewPtrFetchRequest()
	request.ReplicaID, request.SessionEpoch, request.MinBytes = -1, -1, 1
	request.MaxBytes, request.MaxWaitMillis = bytesMax, int32(fetchWait.Milliseconds())
	for topic, partitions := range byTopic {
		request.Topics = append(request.Topics, kmsg.FetchRequestTopic{Topic: topic, Partitions: partitions})
	}
	return request
}

// confirmTails drops the partitions whose part of a response by name may come from another topic. They are verified next.
func (f *fetcher) confirmTails(ctx context.Context, src *source, claims []*claim, response *kmsg.FetchResponse) {
	named, tails := make(map[partitionName]*claim, len(claims)), map[partitionName]tail{}
	for _, c := range claims {
		named[c.name], c.byName = c, true
	}
	f.mu.Lock()
	for _, topic := range response.Topics {
		for _, part := range topic.Partitions {
			c := named[partitionName{topic.Topic, part.Partition}]
			if c == nil || part.ErrorCode != 0 || c.last != (fingerprint{}) || !c.tail.known() || c.tail.Offset < part.LogStartOffset {
				continue
			}
			if len(part.RecordBatches) > 0 || part.LogStartOffset != c.progress.sourceStart {
				tails[c.name] = c.tail
			}
		}
	}
	f.mu.Unlock()
	failures, bytes := src.compareTails(ctx, f.node, int32(min(f.size, partitionBytesMin)), tails)
	f.charge(bytes)
	for _, c := range claims {
		if err := failures[c.name]; err != nil {
			f.drop(ctx, err, c)
		}
	}
}

// proveTails adds a problem to f for each partition without a topic id whose last record differs at the source.
func (s *source) proveTails(ctx context.Context, local report, topics []*meta.Topic, f *findings) {
	if topics = where(topics, func(t *meta.Topic) bool { return len(local.Tails[t.ID.String()]) > 0 }); len(topics) == 0 {
		return
	}
	c, failure := s.describe(ctx, namesOf(topics))
	led := map[int32]map[partitionName]tail{}
	for _, topic := range topics {
		remote, err := c.find(topic.Name, topic.Mirror.SourceID)
		if err != nil {
			f.problemf("topic %s: %v", topic.Name, cmp.Or(failure, err))
			return
		}
		for _, p := range remote.Partitions {
			if led[p.Leader] == nil {
				led[p.Leader] = map[partitionName]tail{}
			}
			if t := local.Tails[topic.ID.String()][p.Partition]; t.known() {
				led[p.Leader][partitionName{topic.Name, p.Partition}] = t
			}
		}
	}
	first := len(f.problems)
	for node, tails := range led {
		failures, _ := s.compareTails(ctx, node, partitionBytesMin, tails)
		for name, err := range failures {
			f.problemf("%s: %v", name, err)
		}
	}
	slices.Sort(f.problems[first:])
}
