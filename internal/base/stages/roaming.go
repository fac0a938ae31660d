package stages

import "time"

// clockSlack is the longest scheduler tick. The CPU time at the start of a run can be that old, because updating it would
// add a system call to every wake-up.
const clockSlack = 10 * time.Millisecond

// NewRoamingThread is NewThread for a goroutine that is not locked to a thread. The counters then also include other
// goroutines, so they are read at the start of each run and explain only that run. Its owner calls Resume instead of Wake.
func NewRoamingThread(disk string, now time.Duration, usage func() (Usage, bool)) *Thread {
	t := NewThread(disk, now, usage)
	t.roaming = true
	return t
}

// Resume is Wake for a goroutine that may have changed threads, and that has been runnable for delay.
func (t *Thread) Resume(now, delay time.Duration) {
	if t.Wake(now); t == nil || !t.roaming {
		return
	}
	if from := max(now-delay, t.sleptAt); now-from >= runMin {
		t.record(Span{from, now, CPU})
	}
	t.last, _ = t.usage()
}

// explainRoaming records one run of a roaming Thread.
func (t *Thread) explainRoaming(run Span) {
	length := run.To - run.From
	if length < runMin {
		return
	}
	updateCPUTime()
	usage, known := t.usage()
	busy, rest := usage.CPU-t.last.CPU, CPU
	switch {
	case !known:
		busy = length
	case busy < 0 || busy > length+clockSlack: // the counters of another thread: Go has descheduled the goroutine
		busy = 0
	case usage.Faults > t.last.Faults && 2*(usage.System-t.last.System) >= length:
		busy, rest = 0, ShardBlocked
	case usage.Sleeps > t.last.Sleeps:
		rest = ShardBlocked
	}
	split := run.To - min(busy, length)
	t.record(Span{run.From, split, rest}, Span{split, run.To, ShardBusy})
}

func (t *Thread) record(spans ...Span) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, span := range spans {
		t.timeline.Add(span)
	}
}
