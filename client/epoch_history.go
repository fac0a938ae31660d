package client

import wire "ringlog/internal/nativewire"

// epochHistory has the most recent leader epochs of the records that a consumer has read. Two logs are equal up to a
// record that has the same offset and epoch in both (KIP-320). The zero value is empty.
type epochHistory struct {
	starts [4]epochStart // newest first
	count  int
}

// epochStart is the position that the consumer had when it first met an epoch.
type epochStart struct {
	epoch  int32
	offset int64
}

func (h *epochHistory) note(epoch int32, position int64) {
	if epoch != h.latest() {
		copy(h.starts[1:], h.starts[:])
		h.starts[0], h.count = epochStart{epoch, position}, min(h.count+1, len(h.starts))
	}
}

func (h *epochHistory) latest() int32 {
	if h.count == 0 {
		return wire.NoEpoch
	}
	return h.starts[0].epoch
}

// sharedUntil returns the offset up to which the leader's log has the records that were read before position. end is
// the leader's response for the latest epoch.
func (h *epochHistory) sharedUntil(position int64, end wire.EpochEnd) int64 {
	if h.count == 0 || end.Offset < 0 {
		return position
	}
	for _, start := range h.starts[:h.count] {
		if start.epoch > end.Epoch { // the leader has no record of that epoch
			position = min(position, start.offset)
		}
	}
	return min(position, end.Offset)
}

// upTo returns the history without the epochs after the given one, and the offset at which those began, or position.
func (h *epochHistory) upTo(epoch int32, position int64) (kept epochHistory, end int64) {
	kept, end = *h, position
	for kept.count > 0 && kept.latest() > epoch {
		end = min(end, kept.starts[0].offset)
		copy(kept.starts[:], kept.starts[1:])
		kept.count--
	}
	return kept, end
}

// historyBefore returns the epoch of the record before offset, as a history that is empty if that is not known.
func (c *cursor) historyBefore(offset int64) (h epochHistory) {
	if !c.resolved() || offset > c.next.value {
		return h
	}
	for _, start := range c.history.starts[:c.history.count] {
		if start.offset < offset {
			h.note(start.epoch, offset)
			break
		}
	}
	return h
}
