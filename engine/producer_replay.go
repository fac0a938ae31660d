package engine

import (
	"errors"
	"slices"
	"sort"

	"ringlog/engine/segment"
	"ringlog/record"
)

// beginReplay gives the replica the newest snapshot before the scan, which then shows it what lies above: most
// logs are read once so, and not twice. That is possible when the log surely reaches to all of its snapshots.
func (r *recovery) beginReplay(j *job) {
	l := r.log
	slices.Sort(r.snapshots)
	last := len(r.snapshots) - 1
	if l.truncating() || last >= 0 && (!r.hasCheckpoint || r.snapshots[last] > r.checkpoint.Durable) {
		return
	}
	r.restoredFrom = l.segments[0].BaseOffset
	if last < 0 || r.outdated(r.snapshots[last]) {
		r.following = l.replica.Restore(nil) == nil
		r.replayed = r.restoredFrom
		return
	}
	offset := r.snapshots[last]
	if !l.restore(j, offset) {
		r.refused = append(r.refused, offset)
		return
	}
	r.restoredFrom = offset
	r.following, r.replayed = true, offset
}

// outdated says that batches behind the snapshot of offset are gone from the log: retention found no space for a newer one, or that
// is damaged. What it says of a producer that went on there would have its next batch refused; one that is not known may go on.
func (r *recovery) outdated(offset int64) bool { return offset < r.log.segments[0].BaseOffset }

// follow shows the replica a batch that the scan has accepted, if it has seen all before.
func (r *recovery) follow(batch record.Batch) {
	switch base := batch.BaseOffset(); {
	case !r.following:
	case base == r.replayed:
		r.log.replica.Replay(batch)
		r.replayed = batch.LastOffset() + 1
	case base > r.replayed:
		r.following = false // the scan began above the snapshot
	}
}

// replay gives the replica its side state: the newest snapshot that can be
// used, and the batches above it.
func (r *recovery) replay(j *job) error {
	l := r.log
	end := l.next.offset
	if r.following && r.replayed == end {
		r.noteSide(r.restoredFrom, slices.Contains(r.snapshots, r.restoredFrom))
		return nil
	}
	from, restored, removed := l.segments[0].BaseOffset, false, false
	slices.Sort(r.snapshots)
	for i := len(r.snapshots) - 1; i >= 0; i-- {
		offset := r.snapshots[i]
		if offset > end {
			// It tells of batches that are gone; others will get their offsets.
			if l.quarantine == nil && !l.shard.faults.trustIndex.on() {
				if err := l.removeSnapshot(j, offset); err != nil {
					return err
				}
				r.snapshots = slices.Delete(r.snapshots, i, i+1)
				removed = true
			}
			continue
		}
		if restored || r.outdated(offset) || slices.Contains(r.refused, offset) || !l.restore(j, offset) {
			continue
		}
		from, restored = offset, true
	}
	if removed {
		// Durably, before a new batch gets one of those offsets: a snapshot that
		// came back after a power cut would be taken for one of the new log.
		if err := l.syncDirectory(j); err != nil {
			return err
		}
	}
	r.noteSide(from, restored)
	if !restored {
		if err := l.replica.Restore(nil); err != nil {
			return err
		}
	}
	return r.replayFrom(j, from)
}

// noteSide notes what the log's side files have. The replica began with a snapshot of offset from, if restored.
func (r *recovery) noteSide(from int64, restored bool) {
	l := r.log
	l.side.snapshots, l.side.remembered = r.snapshots, 0
	if restored {
		l.side.remembered = from // newer ones are damaged
	}
	l.side.bytes = l.next.position // what the side files do not have of the segment
	if r.indexed.segment == l.next.segment {
		l.side.bytes -= r.indexed.position
	}
	if restored && from == l.next.offset && r.indexed == l.next {
		l.side.saved = l.next // a log that was closed in order has nothing to save
	}
}

// restore hands one snapshot to the replica and says whether that worked.
func (l *Log) restore(j *job, offset int64) bool { return l.restoreTo(j, l.replica, offset) }

func (l *Log) restoreTo(j *job, replica Replica, offset int64) bool {
	name := segment.FileName(offset, segment.SnapshotSuffix)
	held, admitted := &j.shard.volume.snapshots, int64(0)
	defer func() { held.release(admitted) }()
	content, err := j.readAdmitted(l.directory+"/"+name, sideFileBytesMax, func(size int64) error {
		err := held.acquire(j, size)
		if err == nil {
			admitted = size
		}
		return err
	})
	var snapshot *segment.Snapshot
	if err == nil {
		snapshot, err = segment.DecodeSnapshot(content)
	}
	if err == nil && snapshot.Offset != offset {
		err = &segment.CorruptError{File: l.directory + "/" + name, Reason: "offset mismatch"}
	}
	if err == nil {
		err = j.restoreState(replica, snapshot.State)
	}
	if err != nil {
		l.shard.logger.Warn("a snapshot cannot be used: more of the log is replayed", "log", l.label, "offset", offset, "error", err)
		return false
	}
	j.shard.noteRestored(len(content))
	return true
}

// replayFrom shows the replica every batch at and above from.
func (r *recovery) replayFrom(j *job, from int64) error {
	l := r.log
	l.side.missedBelow = 0
	for i := l.segmentAt(from); i < len(l.segments); i++ {
		f := l.segments[i]
		limit := f.Bytes
		if f == l.next.segment {
			limit = l.next.position
		}
		if err := r.replaySegment(j, f, from, limit, l.replica, l.miss); err != nil {
			return err
		}
	}
	l.keepCorruptRanges()
	return nil
}

// replaySegment shows a replica the batches of f from the offset from up to the position limit, and calls miss for those that it skips.
func (r *recovery) replaySegment(j *job, f *segmentFile, from, limit int64, replica Replica, miss func(to int64)) error {
	l := r.log
	if limit == 0 && !f.absent || f.NextOffset <= from {
		return nil
	}
	if f.absent {
		miss(f.NextOffset)
		return nil
	}
	position, next := int64(0), f.BaseOffset
	if from > f.BaseOffset {
		x, err := l.indexOf(j, f)
		if err != nil {
			return err
		}
		position, next = x.Find(from)
	}
	var end int64
	var reason error
	for doubts := 0; ; {
		var err error
		end, reason, err = r.walker.walk(j, f, position, limit, func(batch record.Batch, _ int64) bool {
			if batch.BaseOffset() != next {
				return false
			}
			next = batch.LastOffset() + 1
			if batch.BaseOffset() >= from {
				replica.Replay(batch)
			}
			l.shard.counters.recoveredBytes.Add(int64(len(batch)))
			return true
		})
		if err != nil {
			return err
		}
		if end >= limit {
			break
		}
		to, known := l.quarantinedTo(f, next)
		if !known && doubts < doubtsMax {
			// The scan does not read what is sealed, and notes no damage of records that are deleted.
			doubts++
			if err := l.findCorruption(j, f, next); err != nil && !errors.Is(err, ErrCorrupt) {
				return err
			}
			if to, known = l.quarantinedTo(f, next); !known {
				position = end
				continue
			}
		}
		if !known {
			break
		}
		position, next, doubts = to.position, to.offset, 0
		if next > from {
			miss(next)
		}
	}
	if end < limit {
		if reason == nil {
			reason = errMisplaced
		}
		l.noteCorruptRange(f, mark{position: end, offset: max(from, next)}, f.end(), reason)
		miss(f.NextOffset)
	}
	return nil
}

// miss tells the replica that a replay skips the batches up to the offset to.
func (l *Log) miss(to int64) {
	l.side.missedBelow = max(l.side.missedBelow, to)
	l.replica.Missed()
}

// incomplete reports whether the replica has missed batches that the log still counts as its own. No snapshot is saved
// then: once their file is put back, it would hide their transactions from every later replay.
func (l *Log) incomplete() bool { return l.side.missedBelow > l.start }

// segmentAt returns the index of the segment that holds offset, or would.
func (l *Log) segmentAt(offset int64) int {
	n := sort.Search(len(l.segments), func(i int) bool { return l.segments[i].BaseOffset > offset })
	return max(n-1, 0)
}
