package drill

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"ringlog/internal/base/pacing"
)

// Step is one entry of a random schedule. It leaves every node running.
type Step func(context.Context, *Run, *rand.Rand) error

// Schedule runs count steps in seeded order; every pass takes each step once.
// A third of the steps begin before the cluster has recovered from the last one.
func (r *Run) Schedule(seed uint64, count int, steps []Step) error {
	random := rand.New(rand.NewPCG(seed, 0))
	var order []int
	for i := range count {
		if i%len(steps) == 0 {
			order = random.Perm(len(steps))
		}
		r.Log(fmt.Sprintf("fault %d of %d (seed %d)", i+1, count, seed))
		err := steps[order[i%len(steps)]](r.ctx, r, random)
		if err == nil && random.IntN(3) > 0 {
			err = r.Settle()
		}
		if err != nil {
			return fmt.Errorf("fault %d: %w", i+1, err)
		}
	}
	return nil
}

// Failover applies the fault to a healthy cluster until writes succeed without the node.
func Failover(fault Fault, role Role) Step {
	return func(_ context.Context, r *Run, random *rand.Rand) error {
		if err := r.Settle(); err != nil {
			return err
		}
		node, err := r.Find(role, random.Int32N(r.options.Partitions))
		if err != nil {
			return err
		}
		return r.Apply(fault, node, r.AwaitWrites)
	}
}

// Overlap applies the faults to different random nodes, each for a random time below limit, so that
// recovery races with failover.
func Overlap(limit time.Duration, faults ...Fault) Step {
	return func(ctx context.Context, r *Run, random *rand.Rand) error {
		nodes := random.Perm(len(r.Nodes))
		var apply func(i int) error
		apply = func(i int) error {
			if i == len(faults) {
				return nil
			}
			return r.Apply(faults[i], r.Nodes[nodes[i]], func() error {
				if err := pacing.Sleep(ctx, time.Duration(random.Int64N(int64(limit)))); err != nil {
					return err
				}
				return apply(i + 1)
			})
		}
		return apply(0)
	}
}

// killAll kills and restarts every node at once.
func killAll(ctx context.Context, r *Run, _ *rand.Rand) error {
	r.Log("all nodes: kill -9")
	r.Kill()
	return r.Start(ctx)
}

// ProcessSteps kill, pause and restart nodes in every role. session is the brokers' session timeout.
func ProcessSteps(session time.Duration) []Step {
	return []Step{
		Failover(Kill, Leader), Failover(Kill, Follower), Failover(Kill, Controller),
		Failover(pause, Leader), Failover(pause, Follower), Failover(pause, Controller),
		Failover(Terminate, Leader), Failover(Terminate, Controller),
		Overlap(session/8, Kill), Overlap(session*3/2, pause), Overlap(session/2, Kill, Kill),
		Overlap(session, pause, Kill), Overlap(session, Kill, pause), killAll,
	}
}
