package rebalance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/pacing"
	"ringlog/internal/base/reqtimeout"
)

const (
	pollInterval = 500 * time.Millisecond
	// outageMax is for how long polling may fail, as it does during a failover.
	outageMax = time.Minute
)

var errCanceled = errors.New("canceled or replaced")

// Execute starts the moves, reports what remains until they are done, removes the throttle and elects the
// preferred leaders. If ctx ends first, the cluster carries on with the moves.
func (c *Cluster) Execute(ctx context.Context, plan *Plan, progress func(remaining *Plan)) error {
	if err := c.throttle(ctx, plan); err != nil {
		return fmt.Errorf("setting the throttle: %w", err)
	}
	if err := c.reassign(ctx, plan.Moves, !plan.keepsFactor, func(p *Partition) []int32 { return p.To }); err != nil {
		return err
	}
	if err := c.await(ctx, *plan, progress); errors.Is(err, errCanceled) {
		return errors.Join(err, c.unthrottle(ctx, plan.topics))
	} else if err != nil {
		return err
	}
	if err := c.unthrottle(ctx, plan.topics); err != nil {
		return err
	}
	_, err := c.Elect(ctx, nil, false)
	return err
}

// Cancel cancels all reassignments in progress, removes the throttle and returns how many there were.
func (c *Cluster) Cancel(ctx context.Context) (int, error) {
	partitions, err := c.partitions(ctx)
	if err != nil {
		return 0, err
	}
	moves := moving(partitions)
	if err := c.reassign(ctx, moves, true, func(*Partition) []int32 { return nil }); err != nil {
		return 0, err // moves that continue keep their throttle
	}
	return len(moves), c.unthrottle(ctx, nil)
}

// reassign without changesFactor fails for a partition that has gained a replica since the plan was made.
func (c *Cluster) reassign(ctx context.Context, moves []*Partition, changesFactor bool, target func(*Partition) []int32) error {
	if len(moves) == 0 {
		return nil
	}
	request := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	request.TimeoutMillis = reqtimeout.Extend(c.client, request.TimeoutMillis)
	request.AllowReplicationFactorChange = changesFactor
	places := map[string]int{}
	for _, p := range moves {
		if _, listed := places[p.Topic]; !listed {
			places[p.Topic], request.Topics = len(request.Topics), append(request.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{Topic: p.Topic})
		}
		topic := &request.Topics[places[p.Topic]]
		topic.Partitions = append(topic.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: p.Partition, Replicas: target(p)})
	}
	response, err := request.RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil && err != kerr.NoReassignmentInProgress && err != kerr.UnknownTopicOrPartition { // unless finished or deleted meanwhile
				reason := *cmp.Or(p.ErrorMessage, new(err.Error()))
				if err == kerr.InvalidReplicationFactor {
					reason += "; its replicas changed after the plan was made, so run the command again"
				}
				return fmt.Errorf("reassigning %s-%d: %s", topic.Topic, p.Partition, reason)
			}
		}
	}
	return kerr.ErrorForCode(response.ErrorCode)
}

// await reports a canceled move only after the others have ended, so that the caller can still remove their throttle.
func (c *Cluster) await(ctx context.Context, plan Plan, progress func(*Plan)) error {
	var canceled error
	for reached := time.Now(); len(plan.Moves) > 0; {
		progress(&plan)
		if err := pacing.Sleep(ctx, pollInterval); err != nil {
			return err
		}
		partitions, err := c.partitions(ctx)
		if err != nil && time.Since(reached) < outageMax {
			continue
		} else if err != nil {
			return err
		}
		plan.Moves, err = unfinished(plan.Moves, partitions)
		canceled = cmp.Or(canceled, err)
		plan.measure(c.sizes(ctx))
		reached = time.Now()
	}
	return canceled
}

func unfinished(moves, current []*Partition) (left []*Partition, err error) {
	planned := make(map[string]*Partition, len(moves))
	for _, move := range moves {
		planned[move.String()] = move
	}
	for _, p := range current {
		switch move := planned[p.String()]; {
		case move == nil:
		case grewAfter(move, p):
		case !slices.Equal(p.To, move.To):
			err = cmp.Or(err, fmt.Errorf("the move of %s was %w", p, errCanceled))
		case !slices.Equal(p.From, p.To):
			left = append(left, move)
		}
	}
	return left, err
}

// grewAfter reports whether a move is done, and its partition has since begun to grow to its intended factor. Getting
// back a replica that the move removed does not count.
func grewAfter(move, p *Partition) bool {
	if len(p.To) <= len(move.To) || !slices.Equal(p.To[:len(move.To)], move.To) || len(except(move.To, p.From...)) > 0 {
		return false
	}
	return !slices.ContainsFunc(except(move.From, move.To...), func(id int32) bool { return slices.Contains(p.From, id) || slices.Contains(p.To, id) })
}
