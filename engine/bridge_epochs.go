package engine

import "ringlog/record"

// epochStepMax bounds how far a corrupt batch at the end of a log may raise the leader epoch. With too high an epoch the
// log could not be led or appended to.
const epochStepMax = 16

// noteSkippedEpochs takes the leader epochs that begin in a corrupt range from what is left of its headers. After a crash
// the manifest may lack them, and the log would then reject every intact copy of the range. REQUIRES: f is pinned.
func (r *recovery) noteSkippedEpochs(j *job, f *segmentFile, from, to mark) error {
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
