package engine

import (
	"context"

	"ringlog/engine/plan"
)

// RetentionView is a log as retention sees it at one moment.
type RetentionView struct {
	Retain plan.Retain
	// Segments include the active one.
	Segments []plan.Retained
	// Suspended says that expiry is paused with PauseRetention.
	Suspended bool
}

// RetentionOutcome is the start offset and the size with which retention left a log.
type RetentionOutcome struct{ Start, Bytes int64 }

// LastRetention returns the outcome of the last deletion by the log's own retention since it was opened, or zero. It is
// safe for use by any goroutine.
func (l *Log) LastRetention() RetentionOutcome {
	if outcome := l.usage.retained.Load(); outcome != nil {
		return *outcome
	}
	return RetentionOutcome{}
}

// ViewRetention returns what a follower needs to review a deletion by its leader.
func (e *Engine) ViewRetention(ctx context.Context, id LogID) (RetentionView, error) {
	views := make(chan RetentionView, 1) // the job can outlast ctx
	err := e.onLog(ctx, id, func(_ *job, l *Log) error {
		if err := l.usable(); err != nil {
			return err
		}
		view := RetentionView{Retain: l.retainPlan(), Suspended: l.shard.pauses(PauseRetention)}
		for _, f := range l.segments {
			s := f.retained()
			if s.MaxTimestamp = f.maxTimestamp(); f == l.active {
				s.NextOffset = l.next.offset
			}
			view.Segments = append(view.Segments, s)
		}
		views <- view
		return nil
	})
	if err != nil {
		return RetentionView{}, err
	}
	return <-views, nil
}
