package engine

import (
	"context"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"ringlog/engine/balance"
	"ringlog/engine/scheduler"
	"ringlog/internal/base/logqueue"
	"ringlog/internal/base/stages"
)

// The balancer spreads the logs of a disk over its shards by their load.
//
// Invariants:
//
//   - Package balance decides. This file measures the load and starts the moves.
//   - The balancer begins no move on a failed, full or stalled disk, and none of a log that has long work (Log.longWork).
//   - Only the shards in use divide the engine's budgets.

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

// A shard's load is the CPU time that its thread spends on appends and reads. It leaves out event loops, which return to
// their own threads when the process is busy, and background jobs, which take whatever time is left. Where the thread's
// CPU time is not known, the time between its waits for the disk stands in for it.

// loadReportInterval is how often a shard that is awake publishes its load.
const loadReportInterval = 100 * time.Millisecond

// loadMeter measures a shard's load, if a balancer needs it.
type loadMeter struct {
	enabled    bool
	ownThread  bool // the CPU time of the calling thread is the shard's
	wokeAt     time.Duration
	awake      time.Duration // total
	excluded   time.Duration // total
	reportedAt time.Duration

	mu struct {
		sync.Mutex
		report loadReport
	}
}

// loadReport is a shard's total load up to a time.
type loadReport struct{ at, busy time.Duration }

// sleep and wake enclose a wait for the disk.
func (m *loadMeter) sleep(s *shard) {
	if !m.enabled {
		return
	}
	now := s.options.Monotonic()
	m.awake += now - m.wokeAt
	if now-m.reportedAt < loadReportInterval {
		return
	}
	busy := m.awake
	if m.ownThread {
		if usage, known := stages.CurrentUsage(); known {
			busy = usage.CPU
		}
	}
	m.reportedAt = now
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.report = loadReport{at: now, busy: busy - m.excluded}
}

func (m *loadMeter) wake(now time.Duration) { m.wokeAt = now }

// exclude leaves the time from began until now out of the load.
func (m *loadMeter) exclude(s *shard, began time.Duration) {
	if m.enabled {
		m.excluded += s.options.Monotonic() - began
	}
}

// since returns the load after an earlier report, as a part of one core, and replaces that report. Any goroutine may call it.
func (m *loadMeter) since(earlier *loadReport) float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	busy, elapsed := m.mu.report.busy-earlier.busy, m.mu.report.at-earlier.at
	*earlier = m.mu.report
	if elapsed <= 0 {
		return 0
	}
	return max(float64(busy)/float64(elapsed), 0)
}

// A log's work estimates its part of the load, in bytes appended. A batch or a read also has a fixed cost, and a read does
// not copy its bytes.
const (
	requestWork   = 4096
	readWorkShare = 4
	workHalfLife  = time.Second
)

// logWork is a sum of work that halves in each workHalfLife.
type logWork struct {
	sum   int64
	epoch time.Duration
}

func (w *logWork) add(now time.Duration, bytes int64) { w.sum = w.at(now) + requestWork + bytes }

func (w *logWork) at(now time.Duration) int64 {
	if epoch := now / workHalfLife; epoch > w.epoch {
		w.sum >>= epoch - w.epoch
		w.epoch = epoch
	}
	return w.sum
}

// Budgets of the whole engine, such as index memory and descriptors, are divided among the shards that are in use. One busy
// shard of eight therefore has what the only shard would have. A shard that comes into use takes its part at once, and the
// others give theirs back as they go on.

// shardShare says with how many shards in use this one shares a budget. Each number includes the shard itself.
type shardShare struct {
	inUse  uint64 // the value of Engine.inUse that the numbers are of
	engine int64
	disk   int64
	tail   int64 // of all disks, that keep their tails in the same pool
}

// isInUse reports whether the shard has logs, or will get the next ones.
func (s *shard) isInUse() bool {
	return s.slot == 0 || s.options.Placement != PlaceByLoad || s.logs.count+len(s.opening)+len(s.arrivals) > 0
}

// usesShard reports whether s was in use at its last turn. Any goroutine may call it.
func (e *Engine) usesShard(s *shard) bool { return e.inUse.Load()&(1<<s.number) != 0 }

// beginSharing divides the budgets for the first time. REQUIRES: no shard runs yet.
func (e *Engine) beginSharing() {
	for _, s := range e.shards {
		s.publishUse()
		s.meter.enabled = s.options.Placement == PlaceByLoad && len(s.volume.shards) > 1
		s.meter.wake(s.now)
	}
	for _, s := range e.shards {
		s.divideBudgets()
	}
}

func (s *shard) publishUse() {
	if s.isInUse() != s.engine.usesShard(s) {
		if s.isInUse() {
			s.engine.inUse.Or(1 << s.number)
		} else {
			s.engine.inUse.And(^(1 << s.number))
		}
	}
}

// followUse divides the budgets again if a shard has come into use or has left it.
func (s *shard) followUse() {
	if s.engine.inUse.Load() != s.share.inUse {
		s.divideBudgets()
		s.files.shrink(s)
	}
}

func (s *shard) divideBudgets() {
	s.share = shardShare{inUse: s.engine.inUse.Load()}
	var ofDiskAndTail int64
	for rest := s.share.inUse | 1<<s.number; rest != 0; rest &= rest - 1 {
		other := s.engine.shards[bits.TrailingZeros64(rest)]
		sameTail := s.engine.tailPool(other.volume, other.slot) == s.options.Tail
		s.share.engine++
		if sameTail {
			s.share.tail++
		}
		if other.volume == s.volume {
			s.share.disk++
			if sameTail {
				ofDiskAndTail++
			}
		}
	}
	if s.engine.several() {
		s.tail.dirtyMax = s.tail.pool.LimitBytes() / 2 / ofDiskAndTail
	}
	s.files.setLimit(max(s.options.FilesOpenMax/int(s.share.engine), filesOpenMin))
	if rate := s.options.ScrubBytesPerSecond; rate > 0 {
		s.scrubber.plan.BytesPerSecond = max(rate/s.share.engine, 1)
	}
}

// hasNothing reports whether the shard neither holds memory for logs nor can be waiting for any.
func (s *shard) hasNothing() bool {
	cold := &s.reads.cold
	return !s.isInUse() && !s.begged && cold.head == nil && len(s.jobs)-s.jobsEnded == len(cold.idle)
}

// tellAboutMemory sends s a message about the pools, unless it sleeps and has nothing.
func (s *shard) tellAboutMemory(m message) {
	if !s.dormant.Load() {
		s.inbox.send(m)
	}
}
