package rebalance

// A service manager returns before a broker has joined or caught up, so the next command of a procedure waits for that.

import (
	"context"
	"slices"
	"strings"
	"time"

	"ringlog/internal/base/pacing"
)

const (
	// SettleTimeout bounds the wait for brokers that are starting or catching up.
	SettleTimeout = 15 * time.Second
	// joinTime is how long a new process may take to contact the cluster, which knows nothing of it until then.
	joinTime = 2 * time.Second
)

// AwaitsReplica reports whether the election has failed because the preferred replica is down or catching up. Faults of
// the leader have the same error code.
func (e Election) AwaitsReplica() bool {
	catchesUp := strings.Contains(e.Message, "not in sync") || strings.Contains(e.Message, "has not copied all acknowledged records")
	return !e.Elected && catchesUp
}

// ElectPreferred repeats the elections that await a replica for up to SettleTimeout. It calls waiting before each pause.
func (c *Cluster) ElectPreferred(ctx context.Context, topics []string, waiting func()) ([]Election, error) {
	all := []Election{}
	for began := time.Now(); ; {
		round, err := c.Elect(ctx, topics, false)
		if err != nil || !slices.ContainsFunc(round, Election.AwaitsReplica) || time.Since(began) >= SettleTimeout {
			return append(all, round...), err
		}
		all = append(all, slices.DeleteFunc(round, func(e Election) bool { return !e.Elected })...)
		waiting()
		if err := pacing.Sleep(ctx, pollInterval); err != nil {
			return all, err
		}
	}
}

// PlanSettled is Plan after a wait of up to SettleTimeout for brokers that are starting or down. It calls waiting before
// each pause for them. An evacuation waits only if it is impossible without them, because it often follows an outage.
func (c *Cluster) PlanSettled(ctx context.Context, goal Goal, throttle int64, waiting func(absent []int32)) (*Plan, error) {
	if goal.Evacuate != nil {
		if plan, err := c.Plan(ctx, goal, throttle); err == nil {
			return plan, nil
		}
	}
	for began := time.Now(); ; {
		q, _ := c.quorum(ctx)          // without it, only the registered brokers are known
		brokers, err := c.brokers(ctx) // Plan reports a lasting error
		absent, waited := except(q.absent(brokers), goal.Evacuate...), time.Since(began)
		if err != nil || waited >= SettleTimeout || len(absent) == 0 && waited >= joinTime {
			plan, planErr := c.Plan(ctx, goal, throttle)
			if err == nil && planErr == nil {
				plan.Running, plan.Absent = slices.Sorted(slices.Values(running(brokers))), absent
			}
			return plan, planErr
		}
		if len(absent) > 0 {
			waiting(absent)
		}
		if err := pacing.Sleep(ctx, pollInterval); err != nil {
			return nil, err
		}
	}
}

// absent returns, in order, the brokers that are down and the members that have not registered yet.
func (q quorum) absent(brokers []broker) []int32 {
	ids := slices.Concat(q.voters, q.learners)
	for _, b := range brokers {
		ids = append(ids, b.ID)
	}
	for _, c := range q.Controllers {
		ids = except(ids, c.ID)
	}
	slices.Sort(ids)
	return except(slices.Compact(ids), running(brokers)...)
}
