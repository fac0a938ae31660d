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

	serial      [depthRound]baseline // latencies of frames that were written one at a time
	serialCount int
}

func (d *depth) limit() int { return depthMax - d.withheld }

// followLatency raises all baselines if the device has become slower, which shows as an even latency of frames that are
// written one at a time. Under load no frame is alone, so otherwise all would look queued and the limit would stay at one.
// An uneven latency comes from transfers or write-back, where frames in parallel gain nothing.
func (d *depth) followLatency(f Frame, trip baseline) {
	if d.limit() > 1 || f.Bytes >= largeFrame {
		d.serialCount = 0
		return
	}
	d.serial[d.serialCount] = baseline(f.Took)
	if d.serialCount = (d.serialCount + 1) % depthRound; d.serialCount > 0 {
		return
	}
	if least := slices.Min(d.serial[:]); slices.Max(d.serial[:]) <= least*5/4 {
		for i := range sizeClasses {
			d.plain[i] = max(cmp.Or(d.plain[i], trip), least)
			d.durable[i] = max(cmp.Or(d.durable[i], trip), least)
		}
	}
}

func (d *depth) add(f Frame, trip baseline) {
	d.followLatency(f, trip)
	kind := &d.plain
	if f.Durable {
		kind = &d.durable
	}
	base := kind.of(f.Bytes, trip)
	base.add(f.Took, f.Alone)
	if f.Took > time.Duration(*base)*5/4 {
		d.slow++
	} else {
		d.slow, d.fast = 0, d.fast+1
	}
	switch {
	case d.slow == depthRound:
		d.withheld, d.slow, d.fast = min(d.withheld+1, depthMax-1), 0, 0
	case d.fast == 4*depthRound:
		d.withheld, d.fast = max(d.withheld-1, 0), 0
	}
}
