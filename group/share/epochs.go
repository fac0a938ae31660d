package share

import (
	"encoding/binary"
	"math"
	"slices"
)

// Release 6d14751 stores no epoch after a reset, a start other than latest, or passing deleted or compacted records.
// Neither does a reset in a partition that such a broker leads. The next fetch from a current broker adds it.
//
// Such a position first goes back to the log start, with a warning, if there has been an unclean election or "cluster
// accept-loss" in the partition, a "disk accept" on its leader, or a "cluster recover". This includes events before the
// position, since it does not show their order. A topic that is or was relaxed can lose its end in a power loss without
// any of these, and nothing records its former settings. So the position otherwise goes back to the end of the
// partition's first leader epoch. In a durable topic, a standalone broker knows in which run it stored the position,
// and goes back only to the records of later runs. It does not know that for the run in which it created
// __consumer_offsets.

// epochsMax bounds the leader epochs that a share-partition remembers.
const epochsMax = 16

// epochStart is the first offset that was admitted in a leader epoch. The last epoch alone cannot show where a log that
// lacks it has diverged: an earlier epoch may be longer there than it was when the queue read it.
type epochStart struct {
	epoch  int32
	offset int64
}

// Written says when a snapshot was stored. It stands in for the leader epoch of a position that has none.
type Written struct {
	// CoordinatorEpoch is the leader epoch in the offsets topic, or math.MaxInt32 for the current one.
	CoordinatorEpoch int32
}

// LacksEpoch reports whether a snapshot has a position above 0 without a leader epoch.
func LacksEpoch(snapshot []byte) bool {
	if len(snapshot) == 0 || snapshot[0] != snapshotVersion && !HasWaitingPages(snapshot) {
		return false
	}
	r := snapshotReader{rest: snapshot[1:]}
	return r.number(0, math.MaxInt64) > 0 && r.number(-1, math.MaxInt32) < 0
}

// history returns the remembered epochs. If no list was stored, the position is all that is known.
func (p *Partition) history() []epochStart {
	if len(p.epochs) == 0 && p.epoch >= 0 && p.next > 0 {
		return []epochStart{{p.epoch, p.next - 1}}
	}
	return p.epochs
}

// noteEpoch runs before the records at next are admitted.
func (p *Partition) noteEpoch(epoch int32) {
	p.epochs = p.history()
	if p.epoch = epoch; epoch >= 0 && (len(p.epochs) == 0 || p.epochs[len(p.epochs)-1].epoch != epoch) {
		p.epochs = append(p.epochs[max(len(p.epochs)-epochsMax+1, 0):], epochStart{epoch, p.next})
	}
}

// EpochEnd returns a log's largest leader epoch up to epoch and the offset where that ends, or -1 for both.
type EpochEnd func(epoch int32) (found int32, end int64, err error)

// CommonEnd returns the offset below which a log from start to end has the records that the queue has passed. Only an
// epoch that both know proves that. Without one the result is start.
func (p *Partition) CommonEnd(start, end int64, epochEnd EpochEnd) (int64, error) {
	if p.epoch < 0 {
		return end, nil
	}
	for _, e := range slices.Backward(p.history()) {
		found, last, err := epochEnd(e.epoch)
		if err != nil {
			return 0, err
		}
		if found == e.epoch {
			return max(min(end, last), start), nil
		}
		end = min(end, e.offset)
	}
	return start, nil
}

// Rejoin moves the queue back to end, the result of CommonEnd, and ties its position to the log. epochBefore returns the
// leader epoch of the record before an offset, or -1.
func (p *Partition) Rejoin(end int64, epochBefore func(offset int64) (int32, error)) error {
	if end >= p.next && p.epoch >= 0 {
		return nil
	}
	epoch, err := epochBefore(min(end, p.next))
	if err != nil {
		return err
	}
	if p.Truncate(end); len(p.epochs) > 0 && p.epochs[len(p.epochs)-1].epoch != epoch {
		p.epochs = nil // they describe the lost log
	}
	if epoch != p.epoch {
		p.epoch = epoch
		p.Touch()
	}
	return nil
}

// Reset returns a share-partition that starts at offset, as New does. Of an earlier state it keeps the re-drive marks and
// the dead jobs before offset. A reset is the remedy for unreadable pages, so it drops them.
func Reset(offset int64, epoch int32, marks []byte, dead []DeadPage) *Partition {
	p := New(offset, -1) // without an epoch, those of the earlier position are not restored
	p.RestoreMarks(marks)
	if p.RestoreDead(dead) != nil {
		_ = p.RestoreDead(nil) // cannot fail
	}
	p.epoch, p.ledger.unlisted, p.ledger.removed = epoch, 0, 0
	return p
}

func (p *Partition) appendEpochs(encoded []byte) []byte {
	if len(p.epochs)+len(p.receipts) > 0 || p.ledger.complete {
		encoded = binary.AppendVarint(encoded, int64(len(p.epochs)))
	}
	for _, e := range p.epochs {
		encoded = binary.AppendVarint(binary.AppendVarint(encoded, int64(e.epoch)), p.next-e.offset)
	}
	return encoded
}

// restoreEpochs ignores the list if the position has no epoch.
func (p *Partition) restoreEpochs(r snapshotReader) {
	if len(r.rest) == 0 || p.epoch < 0 {
		return
	}
	var epochs []epochStart
	for range r.number(0, epochsMax) {
		epochs = append(epochs, epochStart{int32(r.number(0, math.MaxInt32)), p.next - r.number(0, p.next)})
	}
	if !r.failed {
		p.epochs = epochs
	}
}
