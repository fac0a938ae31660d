package engine

import "slices"

// A log that has moved leaves traces on its earlier shards: frames in their journals and staging files, and entries in
// their checkpoints. Recovery takes any of these for a lost log unless it finds the proof of a deletion, or of a move to
// another disk. That proof therefore stays until no shard of the disk has a trace.

// moveTraces says what a shard must write to be rid of the logs that have left it. The zero value is nothing.
type moveTraces struct {
	sequence    uint64 // the journal's next frame when the last log left
	checkpoints int64  // with so many written, the checkpoint lacks all forgotten entries
}

// forgetMoved drops the checkpoint entry of a log that lives elsewhere, or nowhere.
func (s *shard) forgetMoved(id LogID) {
	if _, listed := s.checkpointer.find(id); listed {
		s.checkpointer.forget(id)
		s.traces.checkpoints = s.counters.checkpoints.Load() + 2 // the next one may have been begun already
	}
}

// siblingsWithTraces returns the other shards of the disk, unless no log has ever moved there.
func (s *shard) siblingsWithTraces() []*shard {
	if !s.volume.hadMoves.Load() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.volume.shards), func(other *shard) bool { return other == s })
}

// forgetOnDisk drops all checkpoint entries of a log that has left the disk. A move that failed leaves one on two shards.
func (s *shard) forgetOnDisk(id LogID) {
	s.checkpointer.forget(id)
	for _, other := range s.siblingsWithTraces() {
		other.post(func(*job) error {
			other.forgetMoved(id)
			return nil
		})
	}
}

// eraseMoveTraces returns when the files of the disk's other shards have nothing of the logs that have left them so far.
func (s *shard) eraseMoveTraces(j *job) error {
	for _, other := range s.siblingsWithTraces() {
		c := &call{ended: make(chan struct{}), done: func(error) { s.inbox.send(message{}) }, run: func(j *job) error {
			if err := other.journal.trimBelow(j, other.traces.sequence); err != nil {
				return err
			}
			return other.checkpointer.awaitCheckpoints(j, other.traces.checkpoints)
		}}
		if !other.inbox.send(message{call: c}) {
			return ErrClosed
		}
		if err := j.until(c.hasEnded); err != nil {
			return err
		}
		if c.err != nil {
			return c.err
		}
	}
	return nil
}
