package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
)

// Reset describes an empty log that replaces the current one.
type Reset struct {
	// Offset is the new start and end. It must lie above the log's end or below its first segment.
	Offset int64
	// Epochs are the leader epochs below Offset, as far as they are known.
	Epochs Epochs
	// Snapshot is the replica's state at Offset, from Replica.AppendSnapshot, or nil.
	Snapshot []byte
}

// ResetPlain durably replaces a log that was opened with LogSpec.Plain by an empty one that starts at offset. Unlike
// for StartReset, the log may hold that offset.
func (e *Engine) ResetPlain(ctx context.Context, id LogID, offset int64) error {
	return e.onLog(ctx, id, func(j *job, l *Log) error {
		if err := l.usable(); err != nil {
			return err
		}
		return l.reset(j, Reset{Offset: offset})
	})
}

// reset replaces all segments by an empty one:
//
//	hold appends ─▶ fsync all ─▶ new segment and snapshot ─▶ manifest: gen+1 ─▶ remove old files
//
// The manifest is the commit point. Recovery removes the files on the other side of it.
func (l *Log) reset(j *job, to Reset) error {
	if err := l.awaitTruncation(j); err != nil {
		return err
	}
	// After a crash, the old log would take a snapshot at one of its offsets for its own. Those of a plain log are all alike.
	held := l.segments[0].BaseOffset <= to.Offset && to.Offset <= l.next.offset
	if to.Offset < 0 || held && !l.plain {
		return fmt.Errorf("%w: cannot reset %s to %d, it holds [%d, %d)", ErrOffsetOutOfRange, l.label, to.Offset, l.segments[0].BaseOffset, l.next.offset)
	}
	return l.holdAppends(j, to.Offset, func() error {
		return l.quiesced(j, func() error {
			f, err := l.prepareReset(j, to)
			if err != nil {
				return err
			}
			return l.commitReset(j, to, f)
		})
	})
}

// prepareReset makes the files of the new log durable and returns its segment.
func (l *Log) prepareReset(j *job, to Reset) (*segmentFile, error) {
	if err := j.restoreState(l.replica, to.Snapshot); err != nil {
		return nil, err
	}
	if err := l.truncateSideState(j, mark{segment: l.active, offset: to.Offset - 1}); err != nil {
		return nil, err
	}
	if !l.plain { // which has no state to save, and so can be reset on a full disk
		if err := l.writeResetSnapshot(j, to.Offset); err != nil {
			return nil, err
		}
	}
	var f *segmentFile
	err := l.shard.reserve.use(j, func() (err error) { // the name may need a block
		f, err = l.createSegment(j, to.Offset)
		return err
	})
	if err != nil {
		return nil, err
	}
	return f, l.syncDirectory(j)
}

// writeResetSnapshot differs from writeSnapshot in two ways: it keeps metaLock, and it ignores the free-space minimum,
// because a failed reset poisons the log.
func (l *Log) writeResetSnapshot(j *job, offset int64) error {
	name, state := segment.FileName(offset, segment.SnapshotSuffix), l.captureState()
	if state.frozen == nil {
		return j.replaceSideFile(l.directory, name, state.snapshotFile(offset))
	}
	content, err := j.encodeOffShard(state, offset)
	if err != nil {
		return err
	}
	path := l.directory + "/" + name
	if err := j.writeInPieces(path+segment.NewSuffix, content, func(int64) {}); err != nil {
		return cmp.Or(l.unlink(j, name+segment.NewSuffix), err)
	}
	return j.rename(path+segment.NewSuffix, path)
}

func (l *Log) commitReset(j *job, to Reset, f *segmentFile) error {
	old := l.segments
	l.shard.indexes.release(old)
	l.dropTail()
	l.setActive(f)
	l.gen++
	l.start, l.highWatermark, l.epochs = to.Offset, to.Offset, slices.Clone(to.Epochs)
	l.truncateEpochs(to.Offset)
	l.cleaning.cleaned, l.memory.corruptRanges = 0, nil
	if !l.plain {
		l.side.snapshots = append(l.side.snapshots, to.Offset)
	}
	l.side.remembered, l.side.bytes, l.side.saved = to.Offset, 0, mark{}
	for _, f := range old {
		f.gone = true
	}
	l.keepCorruptRanges()
	l.noteStored()
	if err := l.writeManifest(j); err != nil {
		return err
	}
	for _, f := range old {
		if err := l.removeSegment(j, f); err != nil {
			return err
		}
	}
	return l.syncDirectory(j)
}

// createSegment creates an empty segment under its final name. If the log has one with that base offset, the new one gets
// the next pass number, so that both files exist until a manifest chooses. The caller syncs the directory.
func (l *Log) createSegment(j *job, base int64) (*segmentFile, error) {
	var pass uint32
	if slices.ContainsFunc(l.segments, func(f *segmentFile) bool { return f.BaseOffset == base }) {
		l.cleaning.pass++ // so that no later rewrite takes the same name
		pass = l.cleaning.pass
	}
	f := l.newFile(segment.PassName(base, pass, segment.LogSuffix))
	if _, err := l.shard.files.openFile(j, f, disk.Create|disk.Truncate); err != nil {
		return nil, err
	}
	f.Summary = segment.Summary{
		BaseOffset: base, NextOffset: base, Pass: pass, MaxTimestamp: -1, MaxTimestampOffset: -1,
		CreatedMillis: l.shard.nowMillis, AppendedMillis: l.shard.nowMillis,
	}
	f.index, f.renamed = newIndex(base), true
	return f, nil
}
