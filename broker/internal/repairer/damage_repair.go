package repairer

// The background jobs of DamageWatch. A repair narrows a log's quarantined ranges and patches those that another copy
// has; attempts that change nothing back off. A preview computes what accept-gap would give up, and changes no records.
// A log has at most one current job of each kind, and a job that ends wakes watchDamage for a new verdict.

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/internal/adminwire"
	"ringlog/replication/repair"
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
func (w *DamageWatch) startRepair(x *damagedLog, s repair.Situation, wake chan<- struct{}) {
	r, available := &w.repairs, s.Plan().Available
	r.mu.Lock()
	defer r.mu.Unlock()
	state := r.entry(x.log.ID())
	fresh := !slices.Equal(available, state.tried) || !s.Own.Narrowed && !state.coarse
	if busy := state.running || r.running == repairsParallel; busy || !fresh && time.Now().Before(state.retryAt) {
		return
	}
	state.running, state.tried = true, available
	r.running++
	r.jobs.Go(func() {
		rejected := make(map[int32]repair.Ranges)
		patched, err := w.attemptRepair(w.Closing, x, s, rejected)
		coarse := !x.log.Narrowed()
		progress := patched || !slices.Equal(x.log.Quarantined(), x.readable.Quarantined) || !s.Own.Narrowed && !coarse
		if errors.Is(err, engine.ErrRepairInterrupted) {
			err = nil
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if err != nil && state.err == nil && w.Closing.Err() == nil {
			w.Logger.Warn("cannot repair unreadable records; retrying", "topic", x.Topic, "partition", x.Partition, "error", err)
		}
		r.running--
		state.running, state.coarse, state.rejected, state.err = false, coarse, rejected, err
		if state.pause = min(max(2*state.pause, damageInterval), repairPauseMax); progress {
			state.since, state.pause = time.Now(), 0
		}
		state.retryAt = time.Now().Add(state.pause)
		node.Signal(wake)
	})
}

// attemptRepair narrows a log's quarantined ranges, and patches those that the situation has sources for. It adds to
// rejected, and reports whether it has patched any.
func (w *DamageWatch) attemptRepair(ctx context.Context, x *damagedLog, s repair.Situation, rejected map[int32]repair.Ranges) (patched bool, err error) {
	if _, err := w.RealEngine.Narrow(ctx, x.log.ID(), false); err != nil { // no other engine has damagedLogs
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
			w.Logger.Warn("unreadable records were repaired from another copy", "topic", x.Topic, "partition", x.Partition,
				"from", ranges[0].From, "to", ranges[n-1].To-1, "ranges", n)
			if s.Own.Suspicion != repair.NotSuspect && len(s.Aborted.Within(repair.Ranges(ranges).Union(nil))) > 0 {
				w.Logger.Warn("a transaction that accept-gap aborted was patched; if this replica had compacted it as committed, it lacks older values of its keys", "topic", x.Topic, "partition", x.Partition)
			}
		}
		if patched, tried = patched || len(ranges) > 0, f.plan.Available; err == nil {
			return patched, nil
		}
	}
}

// gapOutlook is what AcceptGap would do. The leader computes it once for each loss, so that every replica names a
// command that works and all that it gives up.
type gapOutlook struct {
	Lost adminwire.Spans
	// Aborts is adminwire.Damage.Aborts.
	Aborts int `json:",omitempty"`
	// NoRoom says that it would fail with repair.ErrNoRoomForMarkers.
	NoRoom bool `json:",omitempty"`
}

// gapPreview is the computation of an outlook.
type gapPreview struct {
	lost    adminwire.Spans
	cancel  context.CancelFunc
	outlook *gapOutlook // nil until it ends
}

func (r *rangeRepairs) outlook(id engine.LogID) *gapOutlook {
	r.mu.Lock()
	defer r.mu.Unlock()
	if state := r.byLog[id]; state != nil && state.preview != nil {
		return state.preview.outlook
	}
	return nil
}

// previewGap returns the outlook for the lost offsets of a leader's log. If there is none yet, it starts computing it
// and signals the end on wake.
func (w *DamageWatch) previewGap(x *damagedLog, s repair.Situation, lost adminwire.Spans, wake chan<- struct{}) *gapOutlook {
	r := &w.repairs
	r.mu.Lock()
	defer r.mu.Unlock()
	state := r.entry(x.log.ID())
	if p := state.preview; p != nil && slices.Equal(p.lost, lost) {
		return p.outlook
	} else if p != nil {
		p.cancel()
	}
	if state.preview = nil; len(lost) == 0 || r.previews == repairsParallel {
		return nil
	}
	ctx, cancel := context.WithCancel(w.Closing)
	p := &gapPreview{lost: lost, cancel: cancel}
	state.preview, s.Uncommitted = p, true
	f := rangeFetcher{watch: w, damaged: x, situation: s, plan: s.Plan(), rejected: make(map[int32]repair.Ranges)}
	maps.Copy(f.rejected, s.Rejected)
	r.previews++
	r.jobs.Go(func() {
		defer cancel()
		planned := f.plan.Missing
		_ = f.probe(ctx) // AcceptGap repeats it, and reports a failure
		_, undecided, err := f.gapMarkers(ctx)
		outlook := &gapOutlook{Lost: spansOf(rangesOf(lost).Union(f.plan.Missing.Without(planned))), Aborts: len(undecided), NoRoom: errors.Is(err, repair.ErrNoRoomForMarkers)}
		if err != nil {
			outlook.Aborts = adminwire.AbortsUnknown
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.previews--
		p.outlook = outlook
		node.Signal(wake)
	})
	return nil
}

// judgeGap corrects a verdict that names lost offsets by what the leader would do with them.
func judgeGap(d *adminwire.Damage, leader readableLog) {
	if len(d.Lost) == 0 {
		return
	}
	_, leaderLacks := repair.Ranges(leader.Quarantined).Find(d.Lost[0].First)
	switch o := leader.Outlook; {
	case !leaderLacks, o != nil && o.NoRoom: // only a trim passes them
		d.Lost = nil
	case o == nil:
		d.State, d.Lost = adminwire.DamageChecking, nil
	default:
		d.Lost, d.Aborts = o.Lost, o.Aborts
	}
}
