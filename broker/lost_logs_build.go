package broker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ringlog/engine"
	"ringlog/internal/lostlogs"
	"ringlog/internal/repair"
	"ringlog/internal/salvage"
	"ringlog/meta"
	"ringlog/record"
)

const (
	// buildCursor is the engine.Role.Cursor of a log that is being built. Replication does not know that log yet.
	buildCursor = 1 << 63
	// buildBytes is how much one append copies.
	buildBytes = 1 << 20
	// fillerOffsetsMax is how many offsets one empty batch covers.
	fillerOffsetsMax = 1 << 30
	// buildPollInterval is how often a built log is checked for being durable.
	buildPollInterval = 5 * time.Millisecond
)

// logBuilder appends batches at their own offsets, as a follower does, and covers the offsets between them with empty
// batches. Consumers pass those as they pass what compaction has removed.
type logBuilder struct {
	engine engine.API
	log    *engine.Log
	next   int64
	// epoch is that of the last batch, and epochMax the highest that a batch of the lost log can have. No checksum covers them.
	epoch, epochMax int32
	// gapEpoch, unless 0, replaces the epochs from the first gap on, so that other replicas diverge there and set their records aside.
	gapEpoch int32
	queued   []engine.Append
	bytes    int
	// accepted has the offsets of earlier gaps, in which a gap batch would be mistaken for that of an acceptance.
	accepted repair.Ranges
}

// build creates the new log of a command and makes it durable.
func (l *lostLogs) build(ctx context.Context, t *lostLogTask, remains *salvage.Remains, topic *Topic, p *meta.Partition, command meta.ReplaceLostLog) error {
	store, label := l.realEngine, fmt.Sprintf("%s-%d", topic.Name, p.ID)
	config := logConfig(&topic.Config)
	config.Delete, config.Compact, config.FlushMessages = false, false, 1 // the reconciler configures it when it is listed
	log, err := store.Create(ctx, engine.LogSpec{ID: engine.LogID(command.New), Label: label, Config: config, Replica: l.newReplica(label), Replicated: l.cluster != nil})
	if err != nil {
		return err
	}
	directory := l.logDirectory(log.Disk(), command.New.String())
	if err := salvage.MarkUnfinished(directory, command.Lost); err != nil {
		return err
	}
	w := logBuilder{engine: l.engine, log: log, next: startOfBuilt(remains), epochMax: command.LeaderEpoch, accepted: offsetsOfGaps(p.Gaps)}
	if len(p.Replicas) > 1 {
		w.gapEpoch = command.LastEpoch
	}
	store.SetRole(log, engine.Role{Kind: engine.RoleFollower, Epoch: command.LastEpoch, Cursor: buildCursor})
	if w.next > 0 {
		reset := make(chan error, 1)
		store.StartReset(log, engine.Reset{Offset: w.next}, func(err error) { reset <- err })
		if err := <-reset; err != nil {
			return err
		}
	}
	err = remains.Each(ctx, func(batch record.Batch) error {
		t.bytes.Add(int64(len(batch)))
		return w.add(batch)
	})
	if err != nil {
		return err
	}
	w.gapEpoch = command.LastEpoch
	if err := w.fill(command.NextOffset-command.Unused, true); err != nil {
		return err
	}
	if err := w.fill(command.NextOffset, false); err != nil {
		return err
	}
	if err := w.finish(ctx); err != nil {
		return err
	}
	role := engine.Role{Kind: engine.RoleFollower, Epoch: command.LastEpoch}
	if l.cluster == nil {
		role.Kind = engine.RoleSole
	}
	store.SetRole(log, role)
	return salvage.MarkFinished(directory)
}

// removeUnfinished removes the copies that a stop has interrupted, as long as their source is still listed.
func (l *lostLogs) removeUnfinished(ctx context.Context, image *meta.Image) {
	for _, p := range image.Partitions() {
		if log, open := l.engine.Log(l.logID(p)); p.Reached > 0 && open && log.DiskErr() == nil { // a restored disk may have brought its mark back
			_ = salvage.MarkFinished(l.logDirectory(log.Disk(), meta.LogID(log.ID()).String())) // else the next startup does
		}
	}
	orphans := l.orphans(image)
	if len(orphans) == 0 {
		return
	}
	listed := image.ListedLogs()
	for id := range orphans {
		directory, err := l.directoryOfLost(id)
		if err != nil || directory == "" {
			continue
		}
		if source, marked := salvage.Unfinished(directory); marked && listed[source] && l.engine.Remove(ctx, id) == nil {
			l.log.Info("removed the unfinished copy of a lost log", "id", meta.LogID(id), "source", source)
		}
	}
}

// startOfBuilt shortens a gap at the start of a log whose start offset is lost.
func startOfBuilt(r *salvage.Remains) int64 {
	if len(r.Gaps) > 0 && r.Gaps[0].From == r.Start {
		return max(r.Start, r.Gaps[0].To-lostlogs.NextOffsetMax>>10)
	}
	return r.Start
}

func (w *logBuilder) add(batch record.Batch) error {
	if batch.BaseOffset() < w.next || batch.BaseOffset()-w.next > lostlogs.NextOffsetMax {
		return fmt.Errorf("%w: a batch at offset %d follows offset %d", engine.ErrCorrupt, batch.BaseOffset(), w.next)
	}
	if err := w.fill(batch.BaseOffset(), true); err != nil {
		return err
	}
	w.epoch = max(w.epoch, min(batch.LeaderEpoch(), w.epochMax))
	return w.queue(slices.Clone(batch))
}

// fill covers the offsets up to end with empty batches, which are gap batches if the offsets were used.
func (w *logBuilder) fill(end int64, used bool) error {
	for w.next < end {
		w.epoch = max(w.epoch, w.gapEpoch)
		options := record.BuilderOptions{BaseOffset: w.next}
		if used && (w.epoch > w.epochMax || len(w.accepted.Within(repair.Between(w.next, end))) == 0) {
			options = repair.GapOptions(w.next)
		}
		var builder record.Builder
		builder.Reset(options)
		builder.SetLastOffsetDelta(int32(min(end-w.next, fillerOffsetsMax) - 1))
		filler, _ := builder.Build() // only compression fails
		if err := w.queue(filler); err != nil {
			return err
		}
	}
	return nil
}

func (w *logBuilder) queue(batch record.Batch) error {
	batch.SetLeaderEpoch(w.epoch)
	w.queued, w.bytes, w.next = append(w.queued, engine.Append{Log: w.log, Batch: batch, Cursor: buildCursor}), w.bytes+len(batch), batch.LastOffset()+1
	if w.bytes < buildBytes {
		return nil
	}
	return w.send()
}

func (w *logBuilder) send() error {
	if len(w.queued) == 0 {
		return nil
	}
	appended := make(chan error, 1)
	w.engine.Append(&engine.AppendGroup{Appends: w.queued, Owner: mirrorOwner{func() {}, func(err error) { appended <- err }}, Series: new(engine.Series)})
	w.queued, w.bytes = nil, 0
	return <-appended
}

// finish waits until all batches are durable.
func (w *logBuilder) finish(ctx context.Context) error {
	if err := w.send(); err != nil {
		return err
	}
	for {
		status, err := w.engine.Status(ctx, w.log.ID())
		if err != nil || status.Frontiers.Durable >= w.next {
			return err
		}
		if status.Err != nil {
			return status.Err
		}
		sleep(ctx, buildPollInterval)
	}
}
