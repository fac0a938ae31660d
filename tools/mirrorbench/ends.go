package main

import (
	"context"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/drill/devcluster"
)

// catchUp reads the source's ends, and returns when the mirror has committed each. It polls only the partitions that
// are behind: polling thousands would take the CPU that it is meant to observe.
func catchUp(ctx context.Context, from, to *system, topic string, partitions int) error {
	all := make(map[int32]int64, partitions)
	for id := range int32(partitions) {
		all[id] = 0
	}
	wanted, err := from.ends(ctx, topic, all)
	for ; err == nil; err = devcluster.Sleep(ctx, 10*time.Millisecond) {
		has, err := to.ends(ctx, topic, wanted)
		if maps.DeleteFunc(wanted, func(id int32, end int64) bool { return has[id] >= end }); err != nil || len(wanted) == 0 {
			return err
		}
	}
	return err
}

// ends returns the high watermarks of the partitions that are keys of which.
func (s *system) ends(ctx context.Context, topic string, which map[int32]int64) (map[int32]int64, error) {
	asked := kmsg.ListOffsetsRequestTopic{Topic: topic}
	for id := range which {
		asked.Partitions = append(asked.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: id, CurrentLeaderEpoch: -1, Timestamp: -1})
	}
	request := kmsg.NewPtrListOffsetsRequest()
	request.Topics = append(request.Topics, asked)
	response, err := request.RequestWith(ctx, s.client.SeedBrokers()[0])
	if err != nil {
		return nil, err
	}
	ends := make(map[int32]int64, len(which))
	for _, p := range response.Topics[0].Partitions {
		if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
			return nil, err
		}
		ends[p.Partition] = p.Offset
	}
	return ends, nil
}
