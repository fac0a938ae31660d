package engine

import "ringlog/record"

// epochStepMax bounds how far a corrupt batch at the end of a log may raise the leader epoch. With too high an epoch the
// log could not be led or appended to.
const epochStepMax = 16

// noteSkippedEpochs guesses the leader epochs that begin in a corrupt range from what is left of its headers, so that
// replicas with an intact copy still match this log. After a crash the manifest may lack them. REQUIRES: f is pinned.
func (r *recovery) noteSkippedEpochs(j *job, f *segmentFile, from, to mark) error {
	r.noteGuess(from.offset, to.offset)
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
		if epoch := header.LeaderEpoch(); saved < epoch && epoch <= highest && at.offset >= r.epochsKnownBelow() {
			r.log.takeEpochs(r.manifest.Epochs, at.offset)
			r.log.noteEpoch(epoch, at.offset)
		}
		if end.position < at.position+record.HeaderBytes || end.offset <= at.offset {
			break
		}
		at = end
	}
	reader.Release()
	return nil
}

// epochsKnownBelow returns the offset below which the manifest has every epoch.
func (r *recovery) epochsKnownBelow() int64 {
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
	if m.Start <= base && base < m.Segments[len(m.Segments)-1].BaseOffset { // a roll saves the epochs of its segment
		return true, nil
	}
	refutes := func(next record.Batch) bool {
		return next.BaseOffset() == batch.LastOffset()+1 && previous <= next.LeaderEpoch() && next.LeaderEpoch() < epoch
	}
	if header := r.walker.view(end); len(header) >= record.HeaderBytes && !refutes(header) {
		return false, nil
	}
	reader := segmentReader{job: j, file: f, walker: walker{next: walkBytesFirst}}
	_, err = reader.Walk(end, limit, func(next record.Batch) bool {
		isFalse = refutes(next)
		return false
	})
	if err == nil {
		reader.Release()
	}
	return isFalse, err
}

// refutesEpoch reports whether the journal, whose checksums cover the leader epoch, has another one for a scanned batch.
// It looks only where the epoch changes.
func (g *merge) refutesEpoch(gen uint64, batch record.Batch) bool {
	base := batch.BaseOffset()
	if n := len(g.scanned); n > 0 && g.scanned[n-1].epoch == batch.LeaderEpoch() {
		return false
	}
	for i := g.at; i < len(g.entries); i++ {
		if e := &g.entries[i]; e.Gen == gen && e.whole && e.FirstOffset <= base && base <= e.LastOffset {
			for other, rest, err := record.Next(e.data); err == nil; other, rest, err = record.Next(rest) {
				if other.BaseOffset() == base && other.CRC() == batch.CRC() {
					return other.LeaderEpoch() != batch.LeaderEpoch()
				}
			}
		}
	}
	return false
}
