package engine

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"ringlog/engine/balance"
	"ringlog/engine/scheduler"
	"ringlog/internal/base/logqueue"
)

// Placement says how the logs of a disk are divided among its shards.
type Placement uint8

const (
	// PlaceEvenly gives each new log to the shard that has the fewest, and moves none.
	PlaceEvenly Placement = iota
	// PlaceByLoad keeps the logs on the first shard until its thread is saturated: see package balance.
	PlaceByLoad
	// PlaceRandomly begins as PlaceEvenly, and moves some logs to a random shard in each shuffleInterval. It is for tests.
	PlaceRandomly
)

const (
	shuffleInterval = 20 * time.Millisecond
	shuffleLogsMax  = 4
)

// balancer moves the logs of one disk between its shards. It runs outside of them, and waits for each of its moves.
type balancer struct {
	engine  *Engine
	volume  *volume
	plan    balance.Balancer
	reports []loadReport // the last one of each shard
}

// startBalancers gives each disk with several shards a goroutine, so that a hung disk holds up no other.
func (e *Engine) startBalancers() {
	for _, v := range e.volumes {
		switch b := e.newBalancer(v); {
		case len(v.shards) < 2:
		case e.options.Placement == PlaceByLoad:
			go b.every(balance.Interval, b.followLoad)
		case e.options.Placement == PlaceRandomly:
			go b.every(shuffleInterval, b.shuffle)
		}
	}
}

func (e *Engine) newBalancer(v *volume) *balancer {
	return &balancer{engine: e, volume: v, reports: make([]loadReport, len(v.shards))}
}

// every runs step until the engine ends. The interval begins after a step, so no window is shorter than it.
func (b *balancer) every(interval time.Duration, step func(context.Context)) {
	defer logqueue.FlushOnPanic()
	for ctx := context.Background(); b.engine.pause(ctx, interval) == nil; {
		step(ctx)
	}
}

// followLoad ends a window, and carries out the moves that it calls for.
func (b *balancer) followLoad(ctx context.Context) {
	e, v := b.engine, b.volume
	w := balance.Window{Shards: b.measure(), SpareCores: v.options.SpareCores}
	if !b.mayMove() {
		return
	}
	w.DeviceSaturated = v.status(e.options.Monotonic()).WriteLoad == int(scheduler.Saturated)
	if w.SpareCores == nil {
		w.SpareCores = func() float64 { return math.Inf(1) }
	}
	listed := make([][]*Log, len(v.shards))
	w.Work = func(slot int) (work []int64) {
		listed[slot], work = b.list(ctx, v.shards[slot])
		return work
	}
	steps := b.plan.Observe(w)
	for _, step := range steps {
		from, to, reason := v.shards[step.From], v.shards[step.To], "its thread is saturated"
		var logs []*Log
		for _, i := range step.Logs {
			logs = append(logs, listed[step.From][i])
		}
		if step.Logs == nil {
			logs, _ = b.list(ctx, from)
			reason = "the load is light"
		}
		began := e.options.Monotonic()
		moved, err := e.moveLogs(ctx, logs, from, to, (*Log).longWork)
		if moved > 0 {
			from.logger.Info("moved logs to another shard", "shard", from.number, "to", to.number, "reason", reason,
				"logs", moved, "skipped", len(logs)-moved, "took", e.options.Monotonic()-began)
		} else if err != nil {
			from.logger.Debug("cannot move logs to another shard", "shard", from.number, "to", to.number, "error", err)
		}
	}
	if len(steps) > 0 {
		b.measure() // the next window begins after the moves
	}
}

// mayMove reports whether the disk can flush logs. Otherwise their appends would wait for the move instead of being rejected.
func (b *balancer) mayMove() bool {
	status := b.volume.status(b.engine.options.Monotonic())
	return status.Err == nil && !status.Full && !status.Stalled
}

// measure returns what the shards have done since the previous call.
func (b *balancer) measure() []balance.Shard {
	shards := make([]balance.Shard, len(b.reports))
	for slot, s := range b.volume.shards {
		shards[slot] = balance.Shard{Load: s.meter.since(&b.reports[slot]), InUse: b.engine.usesShard(s), Poisoned: s.counters.shardPoisoned.Load() != 0}
	}
	return shards
}

// list returns the logs of a shard and the work of each, or nothing if the shard has ended.
func (b *balancer) list(ctx context.Context, s *shard) ([]*Log, []int64) {
	var logs []*Log
	var work []int64
	err := b.engine.call(ctx, s, func(*job) error {
		logs = s.logs.snapshot()
		for _, l := range logs {
			work = append(work, l.work.at(s.now))
		}
		return nil
	})
	if err != nil {
		return nil, nil
	}
	return logs, work
}

func (b *balancer) shuffle(ctx context.Context) {
	shards := slices.Clone(b.volume.shards)
	rand.Shuffle(len(shards), func(i, k int) { shards[i], shards[k] = shards[k], shards[i] })
	source := slices.IndexFunc(shards, func(s *shard) bool { return s.counters.logs.Load() > 0 })
	if source < 0 || !b.mayMove() {
		return
	}
	from, to := shards[source], shards[(source+1)%len(shards)]
	logs, _ := b.list(ctx, from)
	rand.Shuffle(len(logs), func(i, k int) { logs[i], logs[k] = logs[k], logs[i] })
	_, _ = b.engine.moveLogs(ctx, logs[:min(len(logs), shuffleLogsMax)], from, to, (*Log).longWork) // those that cannot move stay
}
