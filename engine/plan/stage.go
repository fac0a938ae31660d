package plan

import "time"

const (
	// stageBytesMax is the size of a shard's staging ring. The kernel writes it back about twice a minute, for nothing.
	stageBytesMax = 4 << 20
	// StageDelay is the longest time for which staged batches are gathered before they go to the device.
	StageDelay = 10 * time.Millisecond
	// stageBacklogShare is the part of the ring that may be unacknowledged when batches are staged. With more the
	// device is the bottleneck, and another copy only costs CPU.
	stageBacklogShare = 4
)

// StageBytes returns the size of the staging ring that goes with a journal.
func StageBytes(journalBytes int64) int64 { return RoundDown(min(journalBytes/2, stageBytesMax)) }

// Stage is the state of a staging ring. Head and Tail only grow; they lie in the ring at their remainder.
type Stage struct {
	Bytes      int64
	Head, Tail int64 // the frames between them are still needed
}

// Next returns the position and the room of the next frame. The room is 0 if nothing should be staged while
// unanswered bytes wait for their acknowledgement.
func (s Stage) Next(unanswered int64) (position, room int64) {
	if unanswered > s.Bytes/stageBacklogShare {
		return s.Head, 0
	}
	free, toEnd := s.Bytes-(s.Head-s.Tail), s.Bytes-s.Head%s.Bytes
	if wrapped := free - toEnd; wrapped > toEnd && toEnd < unanswered+BlockBytes {
		return s.Head + toEnd, wrapped
	}
	return s.Head, min(free, toEnd)
}
