package segment

import (
	"encoding/binary"
	"slices"
)

// RecentEpochs completes a manifest's leader epochs. While the checkpoint that has it is current, no batch of another
// epoch or generation is written to the log's segments, except by journal replay.
type RecentEpochs struct {
	// Epochs are those that begin at or above the entry's EpochsBelow. The last ones may have no batches.
	Epochs []Epoch
}

// SetEpochHistory records that epochs are all of the log's leader epochs. REQUIRES: EpochsBelow is set.
func (l *CheckpointLog) SetEpochHistory(epochs []Epoch) {
	l.Recent = &RecentEpochs{append([]Epoch(nil), epochs[len(epochsBelow(epochs, l.EpochsBelow)):]...)}
}

// EpochHistory returns the known leader epochs of the log, and whether they cover every batch in its segments.
// The entry may be of another generation than m. The caller must not modify the result.
func (l *CheckpointLog) EpochHistory(m *Manifest) (epochs []Epoch, complete bool) {
	if l.Recent == nil {
		return m.Epochs, false
	}
	if l.Gen != m.Gen { // a truncation saves all epochs at its start and its end, a reset only at its end
		return m.Epochs, l.Gen < m.Gen || l.Gen == m.Gen+1 && m.State == Cutting
	}
	epochs = epochsBelow(m.Epochs, l.EpochsBelow)
	for _, e := range slices.Concat(l.Recent.Epochs, m.Epochs[len(epochs):]) { // the manifest may be the newer one
		if len(epochs) == 0 || e.Epoch > epochs[len(epochs)-1].Epoch {
			epochs = WithEpoch(epochs, e)
		}
	}
	return epochs, true
}

// WithEpoch returns epochs in which all offsets from e.Start on have e.Epoch. It does not modify its argument.
func WithEpoch(epochs []Epoch, e Epoch) []Epoch {
	epochs = epochsBelow(epochs, e.Start)
	if n := len(epochs); n > 0 && epochs[n-1].Epoch >= e.Epoch {
		return epochs
	}
	return append(epochs, e)
}

// epochsBelow returns the epochs that begin below offset, without spare capacity.
func epochsBelow(epochs []Epoch, offset int64) []Epoch {
	n := len(epochs)
	for n > 0 && epochs[n-1].Start >= offset {
		n--
	}
	return epochs[:n:n]
}

func appendEpochs(body []byte, epochs []Epoch) []byte {
	body = appendCount(body, len(epochs))
	for _, e := range epochs {
		body = appendInt64(binary.LittleEndian.AppendUint32(body, uint32(e.Epoch)), e.Start)
	}
	return body
}

func (c *cursor) epoch() Epoch {
	return Epoch{Epoch: int32(c.uint32("leader epoch")), Start: c.int64("first offset")}
}

func (c *cursor) recentEpochs(from int64) *RecentEpochs {
	recent := new(RecentEpochs)
	for i := range c.count("epochs", epochBytes) {
		e := c.epoch()
		if e.Start < from || i > 0 && e.Epoch <= recent.Epochs[i-1].Epoch {
			c.fail("epochs do not ascend")
		}
		recent.Epochs, from = append(recent.Epochs, e), e.Start
	}
	return recent
}
