package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/admin/queueadmin"
	"ringlog/group/lag"
)

// takeQueues adds the queues among listed to a sample, with the oldest unfinished offset as their commit.
func (s *lagSampler) takeQueues(ctx context.Context, listed []kadm.ListedGroup, sample lagSample, topics kadm.TopicsSet) error {
	for _, g := range listed {
		if !isQueue(g) {
			continue
		}
		q, err := queueadmin.DescribeBacklog(ctx, s.client, g.Group)
		if s.skips(err) {
			continue
		}
		if err != nil {
			return groupFailure(g.Group, err)
		}
		for _, p := range q.Partitions {
			if p.Start != nil {
				sample[lag.Place{Group: g.Group, Topic: p.Topic, Partition: p.Partition}] = &lagSeen{observation: lag.Observation{Committed: *p.Start, Finished: p.Finished}}
				topics.Add(p.Topic, p.Partition)
			}
		}
	}
	return nil
}
