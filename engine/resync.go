package engine

import (
	"ringlog/engine/plan"
	"ringlog/engine/resync"
	"ringlog/record"
)

// scanFrom accepts batches of f from position on and returns where they end. A merge looks into the journal there, before it
// takes anything for damage (replayJournalInto).
func (r *recovery) scanFrom(j *job, f *segmentFile, position int64) (int64, error) {
	for {
		end, reason, err := r.scanUnbroken(j, f, position)
		if r.stopped = reason; err != nil || r.logReplay != nil {
			return end, err
		}
		if resynced, err := r.resync(j, f); err != nil || !resynced {
			return end, err
		}
		position = f.index.Position
	}
}

// resync leads the scan of a segment that is not sealed over a batch that is not what was written. When the log surely goes on behind the
// damage, that alone is fenced. ok is false when nobody can tell: then plan.Recovery judges.
//
// A merge of the journal notes no damage: opening the log comes to it again, and finds a checkpoint that vouches for all of it.
func (r *recovery) resync(j *job, f *segmentFile) (ok bool, err error) {
	l, x := r.log, f.index
	if l.truncating() {
		return false, nil
	}
	from := mark{position: x.Position, offset: x.NextOffset}
	s := r.search(j, f, from)
	var read []byte
	if r.walker.file == f {
		read = r.walker.view(from.position)
	}
	f.pin()
	defer f.unpin()
	if dropped, err := r.dropOutdatedCheckpoint(j, f, from, read); dropped || err != nil {
		return dropped, err // the scan resumes at the same place
	}
	place, ok, err := s.Find(read)
	if err != nil {
		return false, err
	}
	reason := r.whyStopped()
	if !ok {
		if s.Cut.Offset > 0 && r.logReplay != nil {
			r.logReplay.tail.torn = true
		}
		if s.Cut.Offset > 0 && f == l.segments[len(l.segments)-1] { // else drop says it
			l.shard.logger.Warn("log truncated at an incomplete batch left by a crash", "log", l.label, "file", f.path(),
				"bytes", s.Cut.Position-from.position, "from", from.offset, "to", s.Cut.Offset-1, "error", reason)
		}
		return false, nil
	}
	to := mark{position: place.Position, offset: place.Offset}
	if to.offset > l.start && r.logReplay == nil { // else its records are deleted already
		_ = l.noteCorruptRange(f, from, to, reason)
	}
	if r.logReplay == nil {
		if err := r.noteSkippedEpochs(j, f, from, to); err != nil {
			return false, err
		}
	}
	x.Skip(to.position, to.offset)
	if r.following && r.replayed == from.offset {
		r.replayed = to.offset
		l.miss(to.offset)
	}
	return true, nil
}

// search prepares the search for the place where the log continues after a corrupt batch at from.
func (r *recovery) search(j *job, f *segmentFile, from mark) resync.Search {
	l := r.log
	s := resync.Search{
		Manifest: r.manifest, Segment: f.BaseOffset, Bytes: f.prepared,
		From: resync.Place{Position: from.position, Offset: from.offset}, Epoch: l.epochAt(from.offset),
		Open:       func() resync.Reader { return &segmentReader{job: j, file: f, walker: walker{next: walkBytesFirst}} },
		RightEpoch: r.rightEpoch,
	}
	if r.hasCheckpoint {
		s.Checkpoint = &r.checkpoint
	}
	if r.logReplay != nil {
		s.Journal = r.logReplay.goesOn(l.gen)
	}
	if r.refuted.segment == f {
		s.Index = resync.Place{Position: r.refuted.position, Offset: r.refuted.offset}
	}
	return s
}

// whyStopped is why the last scan ended where it did.
func (r *recovery) whyStopped() error {
	if r.stopped == nil {
		return errMisplaced
	}
	return r.stopped
}

// segmentReader lets package bridge read a segment.
type segmentReader struct {
	job  *job
	file *segmentFile
	walker
}

// View implements resync.Reader. REQUIRES: the file is pinned.
func (r *segmentReader) View(position int64, size int, limit int64) ([]byte, error) {
	if err := r.job.shard.files.openReadable(r.job, r.file); err != nil {
		return nil, err
	}
	err := r.fill(r.job, r.file, position, size, limit)
	return r.view(position), err
}

// Walk implements resync.Reader.
func (r *segmentReader) Walk(position, limit int64, visit func(record.Batch) bool) (end int64, err error) {
	end, _, err = r.walk(r.job, r.file, position, limit, func(batch record.Batch, _ int64) bool { return visit(batch) })
	return end, err
}

// Release implements resync.Reader.
func (r *segmentReader) Release() { r.release() }

// begun says whether the block in which a clean log ends has more than the log: a write to it needs no new checkpoint, and may have been torn. What
// stays there could show through when the next one is, and look like damage (package bridge).
func (r *recovery) begun() bool {
	l := r.log
	start := plan.RoundDown(l.next.position)
	if start == l.next.position {
		return false
	}
	block := r.walker.blockAt(l.active, start)
	return block == nil || !resync.IsZero(block[l.next.position-start:])
}
