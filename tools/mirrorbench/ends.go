package main

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/pacing"
)

// catchUp reads the source's ends, and returns when the mirror has committed each. It polls only the partitions that
// are behind: polling thousands would take the CPU that it is meant to observe.
func catchUp(ctx context.Context, from, to *system, topic string, partitions int) error {
	all := make(map[int32]int64, partitions)
	for id := range int32(partitions) {
		all[id] = 0
	}
	wanted, err := from.ends(ctx, topic, all)
	for ; err == nil; err = pacing.Sleep(ctx, 10*time.Millisecond) {
		has, err := to.ends(ctx, topic, wanted)
		if maps.DeleteFunc(wanted, func(id int32, end int64) bool { return has[id] >= end }); err != nil || len(wanted) == 0 {
			return err
		}
	}
	return err
}

// ends returns the high watermarks of the partitions that are keys of which. It takes them from a minimal Fetch:
// ListOffsets waits for a shard once per partition, which would count as lag.
func (s *system) ends(ctx context.Context, topic string, which map[int32]int64) (map[int32]int64, error) {
	if s.lastEnds == nil {
		topics, err := s.ListTopics(ctx, topic)
		if err != nil {
			return nil, err
		}
		s.sampledID, s.lastEnds = topics[topic].ID, map[int32]int64{}
	}
	asked, part := kmsg.FetchRequestTopic{Topic: topic, TopicID: s.sampledID}, kmsg.NewFetchRequestTopicPartition()
	for id := range which {
		part.Partition, part.FetchOffset, part.PartitionMaxBytes = id, s.lastEnds[id], 1
		asked.Partitions = append(asked.Partitions, part)
	}
	request := kmsg.NewPtrFetchRequest()
	request.ReplicaID, request.MaxBytes = -1, 1
	request.Topics = append(request.Topics, asked)
	response, err := request.RequestWith(ctx, s.client.SeedBrokers()[0])
	if err == nil {
		err = kerr.ErrorForCode(response.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	if len(response.Topics) == 0 {
		return nil, errors.New("the fetch response has no topic; a quota may be throttling the client")
	}
	ends := make(map[int32]int64, len(which))
	for _, p := range response.Topics[0].Partitions {
		if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
			return nil, err
		}
		ends[p.Partition], s.lastEnds[p.Partition] = p.HighWatermark, p.HighWatermark
	}
	return ends, nil
}
