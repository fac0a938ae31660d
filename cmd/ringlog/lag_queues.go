package main

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/admin/queueadmin"
	"ringlog/group/lag"
	"ringlog/group/queuetag"
)

// withoutRedrivePositions removes the groups in which queue redrive saves its position.
func (s *lagSampler) withoutRedrivePositions(ctx context.Context, listed []kadm.ListedGroup) (_ []kadm.ListedGroup, err error) {
	queueOf := func(g kadm.ListedGroup) (string, bool) {
		queue, named := queuetag.QueueOfPosition(g.Group)
		return queue, named && !isQueue(g) && !hasMembers(g.State)
	}
	all := listed
	if slices.ContainsFunc(listed, func(g kadm.ListedGroup) bool { _, named := queueOf(g); return named }) {
		all, err = listedGroups(ctx, s.admin, nil) // listed may lack the queue
	}
	queues := map[string]bool{}
	for _, g := range all {
		if isQueue(g) {
			queues[g.Group] = true
		}
	}
	return slices.DeleteFunc(listed, func(g kadm.ListedGroup) bool {
		queue, named := queueOf(g)
		return named && queues[queue]
	}), err
}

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
