package broker

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"ringlog/engine"
	"ringlog/internal/repair"
)

const (
	// repairsParallel bounds the logs that are narrowed or patched at a time.
	repairsParallel = 4
	// repairPauseMax bounds the pause between attempts that change nothing.
	repairPauseMax = 10 * time.Second
	// uncommittedAfter is how long a repair waits for the high watermarks to pass a range, if no replica can replace the log.
	uncommittedAfter = 2 * time.Second
	// replaceAfter is how long a log may stay damaged without progress before it is copied as a whole.
	replaceAfter = 10 * time.Second
)

// rangeRepairs has the state of the attempts to repair each damaged log.
type rangeRepairs struct {
	mu      sync.Mutex
	byLog   map[engine.LogID]*rangeRepair
	running int
	// previews counts the outlooks that are being computed.
	previews int
	jobs     sync.WaitGroup
}

type rangeRepair struct {
	running  bool
	since    time.Time // of the last progress
	retryAt  time.Time
	pause    time.Duration
	tried    repair.Ranges // what was available to the last attempt
	coarse   bool          // it has left ranges that are not narrowed
	rejected map[int32]repair.Ranges
	err      error
	preview  *gapPreview
	// announced has the offsets that the leader has last said it is giving up.
	announced repair.Ranges
}

// of returns a copy of a log's state.
func (r *rangeRepairs) of(id engine.LogID) rangeRepair {
	r.mu.Lock()
	defer r.mu.Unlock()
	return *r.entry(id)
}

// entry REQUIRES: mu.
func (r *rangeRepairs) entry(id engine.LogID) *rangeRepair {
	if r.byLog == nil {
		r.byLog = make(map[engine.LogID]*rangeRepair)
	}
	if r.byLog[id] == nil {
		r.byLog[id] = &rangeRepair{since: time.Now()}
	}
	return r.byLog[id]
}

// keep forgets the logs that are no longer damaged.
func (r *rangeRepairs) keep(damaged []damagedLog) {
	ids := make(map[engine.LogID]bool, len(damaged))
	for _, x := range damaged {
		ids[x.log.ID()] = true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.byLog, func(id engine.LogID, state *rangeRepair) bool { return !ids[id] && !state.running })
}

// startRepair begins an attempt unless one runs, or the last one was recent and had the same chances. Its end is
// signaled on wake.
func (w *damageWatch) startRepair(x *damagedLog, s repair.Situation, wake chan<- struct{}) {
	r, available := &w.repairs, s.Plan().Available
	r.mu.Lock()
	defer r.mu.Unlock()
	state := r.entry(x.log.ID())
	fresh := !slices.Equal(available, state.tried) || !s.Own.Narrowed && !state.coarse
	if state.running || r.running == repairsParallel || !fresh && time.Now().Before(state.retryAt) {
		return
	}
	state.running, state.tried = true, available
	r.running++
	r.jobs.Go(func() {
		rejected := make(map[int32]repair.Ranges)
		patched, err := w.attemptRepair(w.closing, x, s, rejected)
		coarse := !x.log.Narrowed()
		progress := patched || !slices.Equal(x.log.Quarantined(), x.readable.Quarantined) || !s.Own.Narrowed && !coarse
		if errors.Is(err, engine.ErrRepairInterrupted) {
			err = nil
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if err != nil && state.err == nil && w.closing.Err() == nil {
			w.log.Warn("cannot repair unreadable records; retrying", "topic", x.Topic, "partition", x.Partition, "error", err)
		}
		r.running--
		state.running, state.coarse, state.rejected, state.err = false, coarse, rejected, err
		if state.pause = min(max(2*state.pause, damageInterval), repairPauseMax); progress {
			state.since, state.pause = time.Now(), 0
		}
		state.retryAt = time.Now().Add(state.pause)
		select {
		case wake <- struct{}{}:
		default:
		}
	})
}

// attemptRepair narrows a log's quarantined ranges, and patches those that the situation has sources for. It adds to
// rejected, and reports whether it has patched any.
func (w *damageWatch) attemptRepair(ctx context.Context, x *damagedLog, s repair.Situation, rejected map[int32]repair.Ranges) (patched bool, err error) {
	if _, err := w.realEngine.Narrow(ctx, x.log.ID(), false); err != nil { // no other engine has damagedLogs
		return false, err
	}
	s.Own.Quarantined, s.Rejected = x.log.Quarantined(), rejected
	for tried := repair.Ranges(nil); ; {
		f := rangeFetcher{watch: w, damaged: x, situation: s, plan: s.Plan(), rejected: rejected}
		if len(f.plan.Available) == 0 || slices.Equal(f.plan.Available, tried) {
			return patched, err
		}
		var ranges []engine.OffsetRange
		ranges, err = f.patch(ctx)
		if n := len(ranges); n > 0 {
			w.log.Warn("unreadable records were repaired from another copy", "topic", x.Topic, "partition", x.Partition,
				"from", ranges[0].From, "to", ranges[n-1].To-1, "ranges", n)
			if s.Own.Suspicion != repair.NotSuspect && len(s.Aborted.Within(repair.Ranges(ranges).Union(nil))) > 0 {
				w.log.Warn("a transaction that accept-gap aborted was patched; if this replica had compacted it as committed, it lacks older values of its keys", "topic", x.Topic, "partition", x.Partition)
			}
		}
		if patched, tried = patched || len(ranges) > 0, f.plan.Available; err == nil {
			return patched, nil
		}
	}
}
