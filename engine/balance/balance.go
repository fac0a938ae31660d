// Package balance decides how many shards of a disk are in use, and which logs move between them. It has no clock and no I/O.
//
// Each shard commits on its own, so a second one costs device operations and gains only CPU time. Logs therefore stay
// together until a shard's thread is the limit:
//
//	             a thread is saturated for 3 s, and a CPU is idle
//	one shard ──────────────────────────────────────────────────▶ two ──▶ three ...
//	          ◀──────────────────────────────────────────────────     ◀──
//	             two shards have fitted into one for 2 minutes
//
// Shards merge at a much lower load than that at which they split. If a merge is undone soon, the next one waits twice as long.
//
// This package is implementation, and can change in any release.
package balance

import (
	"cmp"
	"slices"
	"time"
)

// Interval is the length of a Window.
const Interval = time.Second

// Loads are parts of one core.
const (
	// saturated is the load at which a thread limits its logs. Beside a saturated device, only a thread that never sleeps does.
	saturated, neverSleeps = 0.9, 0.98
	// spareMin is the idle CPU time that makes another thread worthwhile.
	spareMin = 0.5
	// A shard in use gets logs before an unused one up to roomy, and after it up to crowded.
	roomy, crowded = 0.5, 0.7
	// mergedMax bounds the sum of the peak loads of shards that merge.
	mergedMax = 0.6
	// movedMin is the smallest part of a shard's work that is worth a move.
	movedMin = 0.1
)

// Times are numbers of windows.
const (
	saturatedWindows = 3
	// periodMin and periodMax bound the time over which peak loads are taken.
	periodMin, periodMax = 120, 32 * 120
	// A merge has lasted if no split follows within so many periods.
	lastingPeriods = 8
)

// Shard is what one shard did in a Window.
type Shard struct {
	// Load is the CPU time that its thread spent on appends and reads, as a part of the window.
	Load float64
	// InUse says that it has logs. The first shard is always in use.
	InUse bool
	// Poisoned says that no log can move to it or from it.
	Poisoned bool
}

// Window is what the shards of a disk did in one Interval.
type Window struct {
	Shards []Shard
	// DeviceSaturated says that the device has no bandwidth left.
	DeviceSaturated bool
	// SpareCores returns how much more CPU time the process could have had since its previous call.
	SpareCores func() float64
	// Work returns the recent work of each log of a shard, in any unit.
	Work func(shard int) []int64
}

// Step moves logs from one shard to another.
type Step struct {
	From, To int
	// Logs are indexes into the last result of Window.Work for From. Nil is all logs.
	Logs []int
}

// Balancer is the state of one disk. The zero value is ready to use.
type Balancer struct {
	streaks []int     // consecutive windows in which each shard was saturated
	peaks   []float64 // of each shard in this period
	windows int       // of this period so far
	period  int

	onTrial int // windows until the last merge has lasted
}

// Observe takes the next window and returns the moves that it calls for.
func (b *Balancer) Observe(w Window) []Step {
	if b.period == 0 {
		b.streaks, b.peaks, b.period = make([]int, len(w.Shards)), make([]float64, len(w.Shards)), periodMin
	}
	limit := saturated
	if w.DeviceSaturated {
		limit = neverSleeps
	}
	for n, s := range w.Shards {
		b.peaks[n] = max(b.peaks[n], s.Load)
		b.streaks[n]++
		if s.Load < limit {
			b.streaks[n] = 0
		}
	}
	if steps := b.split(w); len(steps) > 0 {
		if b.onTrial > 0 {
			b.period, b.onTrial = min(2*b.period, periodMax), 0
		}
		clear(b.streaks)
		b.beginPeriod()
		return steps
	}
	if b.onTrial == 1 {
		b.period = periodMin
	}
	b.onTrial = max(b.onTrial-1, 0)
	b.windows++
	if b.windows < b.period {
		return nil
	}
	steps := b.merge(w)
	if len(steps) > 0 {
		b.onTrial = lastingPeriods * b.period
	}
	b.beginPeriod()
	return steps
}

func (b *Balancer) beginPeriod() {
	clear(b.peaks)
	b.windows = 0
}

// split gives each saturated shard another one that takes a part of its logs, as long as there are idle CPUs.
func (b *Balancer) split(w Window) (steps []Step) {
	if slices.Max(b.streaks) == 0 {
		return nil
	}
	spare := w.SpareCores() // in each window of a streak, so that the last call covers only one
	targets := targetsOf(w.Shards)
	for from, streak := range b.streaks {
		if streak < saturatedWindows || spare < spareMin || len(targets) == 0 {
			continue
		}
		b.streaks[from] = 0 // also if no log can move, because Work is not free
		work, load := w.Work(from), w.Shards[from].Load
		for i, to := range targets {
			if logs := choose(work, (load-w.Shards[to].Load)/2/load); logs != nil {
				steps = append(steps, Step{From: from, To: to, Logs: logs})
				targets = slices.Delete(targets, i, i+1)
				spare--
				break
			}
		}
	}
	return steps
}

// targetsOf returns the shards that can take more logs, the best first.
func targetsOf(shards []Shard) (targets []int) {
	for n, s := range shards {
		if s.Load <= crowded && !s.Poisoned {
			targets = append(targets, n)
		}
	}
	rank := func(n int) float64 {
		if !shards[n].InUse {
			return roomy
		}
		return shards[n].Load
	}
	slices.SortStableFunc(targets, func(a, b int) int { return cmp.Compare(rank(a), rank(b)) })
	return targets
}

// choose returns few logs that have up to a part of all work, or nil if those that fit have too little.
func choose(work []int64, part float64) (logs []int) {
	var total, taken int64
	order := make([]int, len(work))
	for i := range work {
		order[i] = i
		total += work[i]
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(work[b], work[a]) })
	wanted := int64(part * float64(total))
	for _, i := range order {
		if taken >= wanted-wanted/16 { // the rest could take thousands of nearly idle logs
			break
		}
		if work[i] > 0 && taken+work[i] <= wanted+wanted/16 {
			logs = append(logs, i)
			taken += work[i]
		}
	}
	if float64(taken) < movedMin*float64(total) {
		return nil
	}
	return logs
}

// merge empties each shard that would have fitted into an earlier one throughout the period.
func (b *Balancer) merge(w Window) (steps []Step) {
	kept := []int{0}
	for from := 1; from < len(w.Shards); from++ {
		if !w.Shards[from].InUse || w.Shards[from].Poisoned {
			continue
		}
		i := slices.IndexFunc(kept, func(to int) bool { return b.peaks[to]+b.peaks[from] <= mergedMax })
		if i < 0 {
			kept = append(kept, from)
			continue
		}
		b.peaks[kept[i]] += b.peaks[from]
		steps = append(steps, Step{From: from, To: kept[i]})
	}
	return steps
}
