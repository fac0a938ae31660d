package writepolicy

import (
	"cmp"
	"math/bits"
	"slices"
	"time"

	"ringlog/engine/plan"
)

const (
	// depthMax is how many small frames may be in flight. A batch then waits for an eighth of a trip at most.
	depthMax = 8
	// depthRound is how many frames in a row must be slow to show a queue, as opposed to jitter.
	depthRound = 8
	// sizeClasses covers frames from one block to plan.FrameBytesMax, in powers of two.
	sizeClasses = 9
	// trialPauseMin and trialPauseMax bound the frames between a failed latencyTrial and the next.
	trialPauseMin, trialPauseMax = 256, 4096
)

// baseline tracks a latency without queueing. It is a low quantile, because a minimum would keep one lucky sample.
type baseline time.Duration

// add takes a sample. Only an operation that was alone can raise the baseline: otherwise a queue would become the norm.
func (b *baseline) add(took time.Duration, alone bool) {
	switch sample := baseline(took); {
	case *b == 0:
		*b = sample
	case sample < *b:
		*b = min(*b-(*b-sample)/8, 2*sample)
	case alone:
		*b += min(sample-*b, *b) / 64
	}
}

// baselines has one for each size of frame.
type baselines [sizeClasses]baseline

// of returns the baseline for a size. It begins at trip, because a first sample may have been queued.
func (b *baselines) of(bytes int64, trip baseline) *baseline {
	base := &b[min(bits.Len64(uint64(max(bytes-1, 0))/plan.BlockBytes), sizeClasses-1)]
	if *base == 0 {
		*base = trip
	}
	return base
}

func (b *baselines) raise(latency, trip baseline) {
	for i := range b {
		b[i] = max(cmp.Or(b[i], trip), latency)
	}
}

// Frame is a completed write of a journal frame.
type Frame struct {
	Bytes   int64
	Took    time.Duration
	Durable bool // the write included its fsync
	Alone   bool // the shard had no other write in flight when it was submitted
}

// depth finds how many frames the device writes in parallel. The zero value allows depthMax.
type depth struct {
	plain, durable baselines
	withheld       int // of depthMax
	slow           int // frames in a row
	fast           int // frames since the last change
	trial          latencyTrial
}

func (d *depth) limit() int { return depthMax - d.withheld }

func (d *depth) add(f Frame, trip baseline) {
	d.trial.observe(f, d.limit())
	kind := &d.plain
	if f.Durable {
		kind = &d.durable
	}
	base := kind.of(f.Bytes, trip)
	base.add(f.Took, f.Alone)
	if f.Took > time.Duration(max(*base, d.trial.latency))*5/4 {
		d.slow++
	} else {
		d.slow, d.fast = 0, d.fast+1
	}
	onTrial := d.trial.latency > 0
	switch {
	case d.slow == depthRound && onTrial:
		d.trial.fail()
		d.withheld, d.slow, d.fast = depthMax-1, 0, 0
	case d.slow == depthRound:
		d.withheld, d.slow, d.fast = min(d.withheld+1, depthMax-1), 0, 0
	case d.fast == 4*depthRound:
		d.withheld, d.fast = max(d.withheld-1, 0), 0
	}
	if onTrial && d.withheld == 0 {
		d.plain.raise(d.trial.latency, trip)
		d.durable.raise(d.trial.latency, trip)
		d.trial = latencyTrial{}
	}
}

// latencyTrial finds out whether the device has become slower. Under load no frame is alone, so the baselines cannot
// follow such a rise: all frames look queued, and the limit stays at one. Frames that are written one at a time then have
// an even latency, but so do those behind other shards' frames. The trial takes that latency for the baseline,
// and succeeds if the limit reaches depthMax without a queue.
type latencyTrial struct {
	latency baseline // 0 between trials
	serial  [depthRound]baseline
	count   int // of serial
	pause   int // frames to skip after the last failure
	skipped int
}

// observe starts a trial if it is due. An uneven latency comes from write-back, where frames in parallel gain nothing.
func (t *latencyTrial) observe(f Frame, limit int) {
	if t.latency > 0 || limit > 1 || f.Bytes >= largeFrame {
		t.count = 0
		return
	}
	if t.skipped < t.pause {
		t.skipped++
		return
	}
	t.serial[t.count] = baseline(f.Took)
	t.count = (t.count + 1) % depthRound
	if least := slices.Min(t.serial[:]); t.count == 0 && slices.Max(t.serial[:]) <= least*5/4 {
		t.latency = least
	}
}

func (t *latencyTrial) fail() {
	*t = latencyTrial{pause: min(max(4*t.pause, trialPauseMin), trialPauseMax)}
}
