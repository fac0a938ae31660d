package main

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/queueadmin"
)

const leaveGroup = -1

// resetQueue moves the queue to the end of its topic.
func (r *run) resetQueue(ctx context.Context, client *kgo.Client) error {
	admin, topic := kadm.NewClient(client), r.plan.Topics[0].Name
	leave := kmsg.NewPtrShareGroupHeartbeatRequest()
	leave.GroupID, leave.MemberID, leave.MemberEpoch = queueName, workerName, leaveGroup
	if _, err := leave.RequestWith(ctx, client); err != nil { // if the worker is still a member, the reset fails
		return err
	}
	ends, err := admin.ListEndOffsets(ctx, topic)
	if err = cmp.Or(err, ends.Error()); err != nil {
		return err
	}
	results, err := admin.AlterShareGroupOffsets(ctx, queueName, ends.Offsets())
	if err = cmp.Or(err, results.Error()); !errors.Is(err, kerr.NonEmptyGroup) { // after other errors it may have taken effect
		r.ledger.passJobs(topic)
	}
	return err
}

// queueLags returns the lags that the queue reports. A partition without a position has none.
func (r *run) queueLags() map[partition]int64 {
	lags := map[partition]int64{}
	err := r.withClient(checkTimeout, func(ctx context.Context, client *kgo.Client) error {
		q, err := queueadmin.DescribeBacklog(ctx, client, queueName)
		for i := 0; err == nil && i < len(q.Partitions); i++ {
			if p := q.Partitions[i]; p.Lag != nil {
				lags[partition{p.Topic, p.Partition}] = *p.Lag
			}
		}
		return err
	})
	if err != nil {
		r.logf("  cannot describe the queue: %s", oneLine(err.Error()))
	}
	return lags
}
