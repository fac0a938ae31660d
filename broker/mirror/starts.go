package mirror

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"ringlog/broker"
	"ringlog/meta"
)

const salvageRemedy = "make room with ringlog salvage drop or a higher ringlog.salvage.max.bytes, or discard the copy with ringlog mirror resync"

// followStarts deletes what the source has deleted.
func (l *link) followStarts(ctx context.Context) {
	var group errgroup.Group
	group.SetLimit(logsParallel)
	for _, p := range l.runningPartitions() {
		group.Go(func() error { return l.followStart(ctx, p) })
	}
	_ = group.Wait() // repeated at the next interval
}

func (l *link) followStart(ctx context.Context, p *partition) error {
	l.mu.Lock()
	sourceStart := p.progress.sourceStart
	l.mu.Unlock()
	topic, state, ok := l.state(p)
	log, err := l.broker.MirrorLog(p.topic, p.id, p.epoch)
	if !ok || err != nil || time.Now().Before(p.salvageAt) {
		return err
	}
	var salvageErr error
	defer func() {
		l.mu.Lock()
		p.salvageErr = salvageErr
		l.mu.Unlock()
	}()
	f := log.Frontiers()
	beforeGap := startsBeforeGap(ctx, log, state, f.Start)
	start := startToFollow(state, &topic.Config, beforeGap, f.Start, f.HighWatermark, sourceStart)
	if start <= f.Start {
		return nil
	}
	if beforeGap && start > state.From {
		began := time.Now()
		if salvageErr = log.SetAsideBelow(ctx, min(start, state.LostTo)); salvageErr != nil {
			p.salvageAt = time.Now().Add(10 * time.Since(began)) // the attempt may have written much
			l.limitedLogger.Warn("cannot set aside mirrored records before a gap; the source's deletions are not followed", "mirror", l.name, "topic", p.name.topic, "partition", p.id, "error", salvageErr,
				"remedy", salvageRemedy)
			return salvageErr
		}
	}
	return log.DeleteBelow(ctx, start)
}

// startsBeforeGap reports whether a log may have records before its last gap. LostFrom alone does not say, because it
// counts from the first transaction that the gap has interrupted.
func startsBeforeGap(ctx context.Context, log *broker.MirrorLog, state meta.MirrorPartition, start int64) bool {
	if start < state.LostFrom || start >= state.LostTo {
		return start < state.LostFrom
	}
	batch, err := log.BatchAt(ctx, start)
	return err != nil || batch == nil || batch.RecordCount() > 0 && batch.LastOffset() < state.LostTo
}
