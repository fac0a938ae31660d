package engine

import (
	"math"

	"ringlog/record"
)

// epochStepMax bounds how far a corrupt batch at the end of a log may raise the leader epoch. With too high an epoch the
// log could not be led or appended to.
const epochStepMax = 16

// noteSkippedEpochs guesses the leader epochs that begin in a corrupt range from what is left of its headers, so that
// replicas with an intact copy still match this log. After a crash the manifest may lack them. REQUIRES: f is pinned.
func (r *recovery) noteSkippedEpochs(j *job, f *segmentFile, from, to mark) error {
	if r.epochsComplete {
		return nil
	}
	r.noteGuess(from.offset, to.offset)
	if r.epochless.To != from.offset {
		r.epochless.From = from.offset
	}
	reader := segmentReader{job: j, file: f, walker: walker{next: walkBytesFirst}}
	next, err := reader.View(to.position, record.HeaderBytes, f.prepared)
	if err != nil {
		return err
	}
	saved := Epochs(r.manifest.Epochs).Last()
	highest := saved // a roll saves the epochs of its segment
	followed := len(next) >= record.HeaderBytes && record.Batch(next).BaseOffset() == to.offset
	if followed {
		highest = record.Batch(next).LeaderEpoch()
	} else if f == r.log.segments[len(r.log.segments)-1] {
		highest = max(saved, r.log.lastEpoch()) + epochStepMax
	}
	for at := from; at.position < to.position && at.offset < to.offset; {
		view, err := reader.View(at.position, record.HeaderBytes, f.prepared)
		if err != nil {
			return err
		}
		if len(view) < record.HeaderBytes {
			break
		}
		header := record.Batch(view)
		end := mark{position: at.position + int64(header.SizeBytes()), offset: at.offset + int64(header.LastOffsetDelta()) + 1}
		// No checksum covers the epoch, so the fields around it must show that this is still a header.
		if (header.BaseOffset() != at.offset || header.Magic() != record.Magic) && (!followed || end.position != to.position) {
			break
		}
		if epoch := header.LeaderEpoch(); r.log.lastEpoch() <= epoch && epoch <= highest {
			if r.epochless.To = at.offset; saved < epoch && at.offset >= r.epochsKnownBelow() {
				r.log.takeEpochs(r.manifest.Epochs, at.offset)
				r.log.noteEpoch(epoch, r.earliestStart(epoch, at.offset))
			}
			r.epochless.From = max(end.offset, at.offset+1)
		}
		if end.position < at.position+record.HeaderBytes || end.offset <= at.offset {
			break
		}
		at = end
	}
	r.epochless.To = to.offset
	reader.Release()
	return nil
}

// earliestStart returns where the epoch of the batch at base begins, if it is a new one. It gets the preceding offsets
// whose epoch is unreadable. With the previous epoch they would match the divergent records of the previous leader.
func (r *recovery) earliestStart(epoch int32, base int64) int64 {
	l, from := r.log, max(r.epochless.From, r.epochsKnownBelow())
	if base != r.epochless.To || epoch <= max(l.lastEpoch(), Epochs(r.manifest.Epochs).Last()) || l.epochAt(from) != l.lastEpoch() {
		return base
	}
	return min(from, base)
}

// epochsKnownBelow returns the offset below which r.epochs has every epoch.
func (r *recovery) epochsKnownBelow() int64 {
	if r.epochsComplete {
		return math.MaxInt64
	}
	if !r.hasCheckpoint {
		return 0
	}
	return r.checkpoint.EpochsBelow
}

// hasFalseEpoch reports whether an intact batch that ends at the position end begins a leader epoch that never was.
// Trusting it would make every later batch look stale. REQUIRES: f is pinned.
func (r *recovery) hasFalseEpoch(j *job, f *segmentFile, batch record.Batch, end, limit int64) (isFalse bool, err error) {
	m, base, epoch, previous := r.manifest, batch.BaseOffset(), batch.LeaderEpoch(), r.log.lastEpoch()
	if epoch <= previous || epoch == epochAt(m.Epochs, base+1) {
		return false, nil
	}
	if m.Start <= base && base < r.rolledBelow() {
		return true, nil
	}
	next, err := r.nextIntactEpoch(j, f, mark{position: end, offset: batch.LastOffset() + 1}, limit)
	return max(previous, 0) <= next && next < epoch, err
}

// rolledBelow returns the offset below which segment rolls have saved every epoch. A rebuilt manifest has none from the
// first batch on that only the journal had.
func (r *recovery) rolledBelow() int64 {
	segments := r.manifest.Segments
	for i, next := range segments[1:] {
		if s := &segments[i]; !s.Sealed && s.NextOffset != next.BaseOffset {
			return s.NextOffset
		}
	}
	return segments[len(segments)-1].BaseOffset
}

// nextIntactEpoch returns the epoch of the first intact batch of f from a place on, or -1. REQUIRES: f is pinned.
func (r *recovery) nextIntactEpoch(j *job, f *segmentFile, at mark, limit int64) (epoch int32, err error) {
	read := r.walker.view(at.position)
	if next, _, err := record.Next(read); err == nil && next.BaseOffset() == at.offset && next.LeaderEpoch() >= 0 && next.Check() == nil {
		return next.LeaderEpoch(), nil
	}
	epoch = -1
	visit := func(next record.Batch) bool {
		if next.BaseOffset() == at.offset {
			epoch = next.LeaderEpoch()
		}
		return false
	}
	reader := segmentReader{job: j, file: f, walker: walker{next: walkBytesFirst}}
	if len(read) < record.HeaderBytes || record.Batch(read).BaseOffset() == at.offset {
		if _, err := reader.Walk(at.position, limit, visit); err != nil {
			return -1, err
		}
		read = reader.view(at.position)
	}
	if epoch < 0 {
		search := r.search(j, f, at)
		place, ok, err := search.Find(read)
		if ok && err == nil {
			at.offset = place.Offset
			_, err = reader.Walk(place.Position, limit, visit)
		}
		if err != nil {
			return -1, err
		}
	}
	reader.Release()
	return epoch, nil
}

// refutesEpoch reports whether the journal, whose checksums cover the leader epoch, has another one for a scanned batch.
// REQUIRES: the offsets of successive calls do not fall.
func (g *logReplay) refutesEpoch(gen uint64, batch record.Batch) bool {
	for c := &g.compared; len(c.rest) > 0 || c.next < len(g.entries); {
		other, rest, err := record.Next(c.rest)
		switch {
		case err == nil && other.BaseOffset() >= batch.BaseOffset():
			return other.BaseOffset() == batch.BaseOffset() && other.CRC() == batch.CRC() && other.LeaderEpoch() != batch.LeaderEpoch()
		case err == nil:
			c.rest = rest
		case c.next == len(g.entries):
			return false
		default:
			if e := &g.entries[c.next]; e.Gen == gen && e.whole && c.next >= g.at {
				c.rest = e.data
			}
			c.next++
		}
	}
	return false
}

// journalCursor is a position in the batches of a merge's entries.
type journalCursor struct {
	next int    // index of the next entry
	rest []byte // remaining batches of the current one
}
