package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"ringlog/group/queuetag"
	"ringlog/group/share"
	"ringlog/meta"
)

// statesParallel bounds the share-partitions that are read from Kafka at once.
const statesParallel = 32

// Kafka's numbers for a share coordinator, and for the delivery states of finished records.
const (
	shareCoordinator                 = 2
	kafkaAcknowledged, kafkaArchived = 2, 4
)

var errOnlyStart = errors.New("the source's release reports no more")

// queueProgress is the state of a share group.
type queueProgress map[partitionName]share.Progress

// kafkaShare names a share-partition in Kafka. storedEpoch must be the leader epoch that its coordinator has reported:
// Kafka rejects a read with a lower one, and would store a higher one.
type kafkaShare struct {
	topic                  meta.TopicID
	partition, storedEpoch int32
}

// describeQueue returns those of the topics in which a share group has a position, and whether its defaults are undecided.
func (s *source) describeQueue(ctx context.Context, id string, topics map[string]*meta.Topic) (_ []kmsg.DescribeShareGroupOffsetsResponseGroupTopic, undecided bool, _ error) {
	request := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	request.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: id}}
	queuetag.Set(&request.Groups[0].UnknownTags, queuetag.Export{})
	response, err := request.RequestWith(ctx, s)
	switch {
	case err != nil:
		return nil, false, unreachable(err)
	case len(response.Groups) != 1:
		return nil, false, errGroupMissing
	case response.Groups[0].ErrorCode == kerr.GroupIDNotFound.Code: // deleted since it was listed
		return nil, false, nil
	}
	err = kerr.ErrorForCode(response.Groups[0].ErrorCode)
	used := slices.DeleteFunc(response.Groups[0].Topics, func(t kmsg.DescribeShareGroupOffsetsResponseGroupTopic) bool {
		local, started := topics[t.Topic], false
		if local == nil || t.TopicID != [16]byte{} && !local.Mirror.SourceID.IsZero() && local.Mirror.SourceID != t.TopicID {
			return true
		}
		for _, p := range t.Partitions {
			err, started = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode)), started || p.StartOffset >= 0
		}
		return !started
	})
	queue, _ := queuetag.Get[queuetag.Queue](&response.Groups[0].UnknownTags)
	return used, queue.Defaults == meta.QueueDefaultsUndecided.String(), err
}

// readQueue returns a share group's progress in every partition of the topics that it uses.
func (s *source) readQueue(ctx context.Context, id string, topics map[string]*meta.Topic, f *findings) (_ queueProgress, undecided bool, _ error) {
	used, undecided, err := s.describeQueue(ctx, id, topics)
	if err != nil {
		return nil, false, err
	}
	queue, fromKafka := queueProgress{}, map[partitionName]kafkaShare{}
	var inexact error
	for _, t := range used {
		for i := range topics[t.Topic].Partitions { // one that was added while no worker ran has no position
			queue[partitionName{t.Topic, int32(i)}] = share.Progress{}
		}
		exported, _ := queuetag.Get[queuetag.Exported](&t.UnknownTags)
		for _, p := range t.Partitions {
			name := partitionName{t.Topic, p.Partition}
			queue[name] = share.Progress{Next: max(p.StartOffset, 0)}
			detail, isRinglog := queuetag.Get[queuetag.Partition](&p.UnknownTags)
			switch state, exact := exported[p.Partition]; {
			case state.Error != "":
				return nil, false, fmt.Errorf("%s: %s", name, state.Error)
			case exact:
				queue[name] = state.Progress
			case !isRinglog && p.StartOffset >= 0:
				fromKafka[name] = kafkaShare{t.TopicID, p.Partition, max(p.LeaderEpoch, 0)}
			case detail.Finished > 0 || detail.Error != "":
				inexact = errOnlyStart
			}
		}
	}
	states, err := s.readKafkaStates(ctx, id, fromKafka)
	if err != nil && kerr.IsRetriable(err) && !errors.Is(err, kerr.FencedLeaderEpoch) {
		return nil, false, err
	}
	if maps.Copy(queue, states); isDenied(err) {
		err = errors.New("reading more needs ClusterAction on the source cluster")
	}
	if inexact = cmp.Or(inexact, err); inexact != nil {
		f.notef("queue %s resumes at its start offsets, so jobs that were finished after them run again: %v", id, inexact)
	}
	return queue, undecided, nil
}

// readKafkaStates asks Kafka's share coordinators, which know the finished records after each start offset.
func (s *source) readKafkaStates(ctx context.Context, id string, partitions map[partitionName]kafkaShare) (queueProgress, error) {
	var (
		reads errgroup.Group
		mu    sync.Mutex
	)
	queue := queueProgress{}
	reads.SetLimit(statesParallel)
	first := true
	for name, at := range partitions {
		reads.Go(func() error {
			state, err := s.readKafkaState(ctx, id, at)
			if mu.Lock(); err == nil {
				queue[name] = state
			}
			mu.Unlock()
			return err
		})
		if first && isDenied(reads.Wait()) { // one denial in the source's audit log is enough
			break
		}
		first = false
	}
	return queue, reads.Wait()
}

func (s *source) readKafkaState(ctx context.Context, id string, at kafkaShare) (share.Progress, error) {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorType, find.CoordinatorKeys = shareCoordinator, []string{fmt.Sprintf("%s:%s:%d", id, at.topic, at.partition)}
	found, err := find.RequestWith(ctx, s)
	if err != nil || len(found.Coordinators) != 1 {
		return share.Progress{}, cmp.Or(err, errOnlyStart)
	}
	if err := kerr.ErrorForCode(found.Coordinators[0].ErrorCode); err != nil {
		return share.Progress{}, err
	}
	request := kmsg.NewPtrReadShareGroupStateRequest()
	request.GroupID, request.Topics = id, []kmsg.ReadShareGroupStateRequestTopic{{
		TopicID: at.topic, Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{{Partition: at.partition, LeaderEpoch: at.storedEpoch}},
	}}
	response, err := request.RequestWith(ctx, s.Broker(int(found.Coordinators[0].NodeID)))
	if err != nil || len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return share.Progress{}, cmp.Or(err, errOnlyStart)
	}
	p := response.Topics[0].Partitions[0]
	return kafkaProgress(p.StartOffset, p.StateBatches), kerr.ErrorForCode(p.ErrorCode)
}

// kafkaProgress converts Kafka's state, in which an offset that no batch covers is unfinished.
func kafkaProgress(start int64, batches []kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch) share.Progress {
	slices.SortFunc(batches, func(a, b kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	g := share.Progress{Next: max(start, 0)}
	for _, b := range batches {
		first := max(b.FirstOffset, g.Next)
		if first > b.LastOffset {
			continue
		}
		if first > g.Next {
			g.Unfinished = append(g.Unfinished, share.Jobs{First: g.Next, Last: first - 1})
		}
		if b.DeliveryState != kafkaAcknowledged && b.DeliveryState != kafkaArchived {
			g.Unfinished = append(g.Unfinished, share.Jobs{First: first, Last: b.LastOffset, Failures: b.DeliveryCount})
		}
		g.Next = b.LastOffset + 1
	}
	return g
}
