package kafka

import (
	"context"
	"time"

	"ringlog/broker"
	"ringlog/group/queuetag"
)

// watchedPartitions returns the partitions that a queuetag.Watch adds to its session.
func watchedPartitions(watch queuetag.Watch) (partitions []broker.SharePartition) {
	for _, p := range watch.Partitions {
		partitions = append(partitions, broker.SharePartition{Topic: p.Topic, Partition: p.Partition})
	}
	return partitions
}

// watchShares serves a queuetag.Watch. It names no error of a partition, because the worker's next fetch meets that too.
func (c *call) watchShares(ctx context.Context, s *shareSession, partitions []broker.SharePartition, wait time.Duration) queuetag.Watched {
	for _, id := range partitions {
		if c.checkShareTopic(id.Topic) != nil {
			return queuetag.Watched{}
		}
	}
	began := time.Now()
	records := s.Fetch(ctx, broker.ShareFetch{Partitions: partitions, RecordsMax: 1, Exact: true, Watch: true, Wait: wait})
	defer records.Release()
	return queuetag.Watched{Quiet: !records.Offered && len(records.Parts) == 0 && time.Since(began) >= wait}
}
