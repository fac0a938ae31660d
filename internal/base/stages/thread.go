package stages

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Noticeable is the shortest delay that is worth three system calls to explain.
	Noticeable = time.Millisecond
	// runMin is the shortest run that is recorded, and the shortest sleep that can hide a wait for a CPU.
	runMin = 200 * time.Microsecond
	// Without a noticeable delay, the counters are read after this many runs and this much time, so that old waits for a
	// CPU are not blamed for a new delay.
	refreshRuns = 16
	refreshTime = 15 * time.Millisecond
	// sampleBurst is how many readings may follow each other closely. Under a load in which delays are routine, there is one
	// in each refreshTime, and it explains all delays since the last.
	sampleBurst = 16
)

// Usage is the kernel's counters of a thread.
type Usage struct {
	CPU, System time.Duration // System is part of CPU
	RunQueue    time.Duration // runnable without a CPU
	Faults      int64
	Sleeps      int64 // voluntary context switches
}

// Thread records when a shard's thread was busy, blocked or waiting for a CPU. The thread alternates between runs and
// sleeps, and calls Wake and Sleep between them. Only Between is safe for concurrent use. A nil Thread records nothing.
//
// The kernel gives sums, so the lengths of the spans are measured and their order within a run is a guess.
type Thread struct {
	// Disk is the shard's data directory.
	Disk string

	usage     func() (Usage, bool)
	roaming   bool // see NewRoamingThread
	last      Usage
	sampledAt time.Duration
	spentTo   time.Duration // each reading advances it by refreshTime, and none is taken before it
	runs      int           // short ones since sampledAt
	shortRuns time.Duration // their total length
	longRuns  time.Duration // the total length of the noticeable ones
	wokeAt    time.Duration
	slept     Span // the latest sleep of at least runMin since sampledAt
	sleptAt   time.Duration
	mayBlock  bool // the latest sleep began by submitting I/O
	wanted    bool
	hosting   bool   // the current run is for an event loop
	pending   []Span // runs and yields since sampledAt; a wait for a CPU may precede them

	hostedAt atomic.Int64 // the end of the latest run for an event loop

	mu       sync.Mutex
	timeline Timeline
	submits  Timeline
}

// NewThread returns a Thread that is running. usage reads the counters of the calling thread.
func NewThread(disk string, now time.Duration, usage func() (Usage, bool)) *Thread {
	t := &Thread{Disk: disk, usage: usage, sampledAt: now, spentTo: now - sampleBurst*refreshTime, wokeAt: now}
	t.last, _ = usage()
	return t
}

// Wake begins a run.
func (t *Thread) Wake(now time.Duration) {
	if t == nil {
		return
	}
	deferred := t.wanted && t.slept.To-t.slept.From > now-t.sleptAt // a longer sleep still awaits its explanation
	if t.wokeAt = now; now-t.sleptAt >= runMin && !deferred {
		t.slept = Span{From: t.sleptAt, To: now}
	}
	if t.mayBlock && now-t.sleptAt >= Noticeable {
		t.mu.Lock()
		t.submits.Add(Span{t.sleptAt, now, ShardBlocked})
		t.mu.Unlock()
	}
}

// Host is Wake for a run in which the thread serves the connections of an event loop.
func (t *Thread) Host(now time.Duration) {
	if t != nil {
		t.Wake(now)
		t.hosting = true
	}
}

// Yielded begins a run after the thread has let other goroutines run instead of sleeping.
func (t *Thread) Yielded(now time.Duration) {
	if t.roaming {
		t.Resume(now, now-t.sleptAt)
	} else if t.wokeAt = now; now-t.sleptAt >= runMin {
		t.pending = append(t.pending, Span{t.sleptAt, now, CPU})
	}
}

// Waited says that a request has been waiting since the given time. A noticeable wait is explained at the next Sleep.
func (t *Thread) Waited(since time.Duration) {
	if t != nil && t.wokeAt-since >= Noticeable {
		t.wanted = true
	}
}

// Sleep ends a run. submits says that the thread passes I/O to the kernel before it sleeps, which can block.
func (t *Thread) Sleep(now time.Duration, submits bool) {
	if t == nil {
		return
	}
	if t.hosting {
		t.hosting = false
		t.hostedAt.Store(int64(now))
	}
	run := Span{t.wokeAt, now, ShardBusy}
	if t.sleptAt, t.mayBlock = now, submits; t.roaming {
		t.explainRoaming(run)
		return
	}
	length := run.To - run.From
	if length < Noticeable {
		t.runs, t.shortRuns = t.runs+1, t.shortRuns+length
	} else {
		t.longRuns += length
	}
	if length >= runMin {
		t.pending = append(t.pending, run)
	}
	stale := t.runs >= refreshRuns && now-t.sampledAt >= refreshTime
	needsCounters := t.longRuns > 0 || stale || t.wanted && t.slept.To != 0
	switch {
	case needsCounters && now >= t.spentTo:
		t.sample(now)
	case t.wanted && !needsCounters:
		t.publishPending()
	}
}

// publishPending explains a wait that had only short runs and short sleeps, to which the counters would add nothing.
func (t *Thread) publishPending() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, span := range t.pending {
		t.timeline.Add(span)
	}
	t.wanted, t.pending = false, t.pending[:0]
}

// sample explains the delays since the last one. Noticeable runs divide the kernel's sums in proportion to their lengths.
func (t *Thread) sample(now time.Duration) {
	usage, known := t.usage()
	waited := usage.RunQueue - t.last.RunQueue
	busy := min(max(usage.CPU-t.last.CPU-t.shortRuns, 0), t.longRuns)
	preempted := min(waited, t.longRuns-busy)
	if usage.Faults > t.last.Faults && 2*(usage.System-t.last.System) >= usage.CPU-t.last.CPU {
		busy = 0 // the kernel spent the time on page faults
	}
	add := func(spans []Span) {
		for _, run := range spans {
			if length := run.To - run.From; known && run.Cause == ShardBusy && length >= Noticeable {
				share := float64(length) / float64(t.longRuns)
				blocked := Span{run.From + time.Duration(share*float64(preempted)), run.To - time.Duration(share*float64(busy)), ShardBlocked}
				t.timeline.Add(Span{run.From, blocked.From, CPU})
				t.timeline.Add(blocked)
				run.From = blocked.To
			}
			t.timeline.Add(run)
		}
	}
	before := 0
	for before < len(t.pending) && t.pending[before].From < t.slept.To {
		before++
	}
	t.mu.Lock()
	add(t.pending[:before])
	t.timeline.Add(Span{max(t.slept.To-(waited-preempted), t.slept.From), t.slept.To, CPU})
	add(t.pending[before:])
	t.mu.Unlock()
	t.spentTo = max(t.spentTo, now-sampleBurst*refreshTime) + refreshTime
	t.last, t.sampledAt, t.runs, t.shortRuns, t.longRuns = usage, now, 0, 0, 0
	t.slept, t.wanted, t.pending = Span{}, false, t.pending[:0]
}

// Spans is what a Thread has recorded of a period, in order.
type Spans struct {
	// Delays has the times in which the thread was busy, blocked or waiting for a CPU.
	Delays []Span
	// Submits has those in which it was either asleep or blocked in the submission of I/O.
	Submits []Span
	// Hosted says that the thread has served an event loop since the period began.
	Hosted bool
}

// Between replaces the contents of dst by the spans that overlap a period.
func (t *Thread) Between(dst *Spans, from, to time.Duration) {
	if *dst = (Spans{Delays: dst.Delays[:0], Submits: dst.Submits[:0]}); t == nil {
		return
	}
	dst.Hosted = time.Duration(t.hostedAt.Load()) > max(from, 0)
	t.mu.Lock()
	defer t.mu.Unlock()
	dst.Delays, dst.Submits = t.timeline.Between(dst.Delays, from, to), t.submits.Between(dst.Submits, from, to)
}
