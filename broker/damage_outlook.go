package broker

import (
	"context"
	"errors"
	"maps"
	"slices"

	"ringlog/engine"
	"ringlog/internal/base/features"
	"ringlog/internal/repair"
)

// gapOutlook is what AcceptGap would do. The leader computes it once for each loss, so that every replica names a
// command that works and all that it gives up.
type gapOutlook struct {
	Lost features.Spans
	// Aborts is features.Damage.Aborts.
	Aborts int `json:",omitempty"`
	// NoRoom says that it would fail with repair.ErrNoRoomForMarkers.
	NoRoom bool `json:",omitempty"`
}

// gapPreview is the computation of an outlook.
type gapPreview struct {
	lost    features.Spans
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
func (w *damageWatch) previewGap(x *damagedLog, s repair.Situation, lost features.Spans, wake chan<- struct{}) *gapOutlook {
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
	ctx, cancel := context.WithCancel(w.closing)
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
			outlook.Aborts = features.AbortsUnknown
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.previews--
		p.outlook = outlook
		select {
		case wake <- struct{}{}:
		default:
		}
	})
	return nil
}

// judgeGap corrects a verdict that names lost offsets by what the leader would do with them.
func judgeGap(d *features.Damage, leader readableLog) {
	if len(d.Lost) == 0 {
		return
	}
	_, leaderLacks := repair.Ranges(leader.Quarantined).Find(d.Lost[0].First)
	switch o := leader.Outlook; {
	case !leaderLacks, o != nil && o.NoRoom: // only a trim passes them
		d.Lost = nil
	case o == nil:
		d.State, d.Lost = features.DamageChecking, nil
	default:
		d.Lost, d.Aborts = o.Lost, o.Aborts
	}
}
