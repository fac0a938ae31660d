package share

import (
	"encoding/binary"
	"math"
	"slices"
)

// epochsMax bounds the leader epochs that a share-partition remembers.
const epochsMax = 16

// epochStart is the first offset that was admitted in a leader epoch. The last epoch alone cannot show where a log that
// lacks it has diverged: an earlier epoch may be longer there than it was when the queue read it.
type epochStart struct {
	epoch  int32
	offset int64
}

// noteEpoch runs before the records at next are admitted.
func (p *Partition) noteEpoch(epoch int32) {
	if p.epoch = epoch; epoch >= 0 && (len(p.epochs) == 0 || p.epochs[len(p.epochs)-1].epoch != epoch) {
		p.epochs = append(p.epochs[max(len(p.epochs)-epochsMax+1, 0):], epochStart{epoch, p.next})
	}
}

// EpochEnd returns a log's largest leader epoch up to epoch and the offset where that ends, or -1 for both.
type EpochEnd func(epoch int32) (found int32, end int64, err error)

// CommonEnd returns the offset below which a log from start to end has the records that were admitted.
func (p *Partition) CommonEnd(start, end int64, epochEnd EpochEnd) (int64, error) {
	if p.epoch < 0 {
		return end, nil
	}
	_, last, err := epochEnd(p.epoch)
	if err != nil {
		return 0, err
	}
	if last >= 0 {
		end = min(end, last)
	}
	for _, e := range slices.Backward(p.epochs) {
		found, last, err := epochEnd(e.epoch)
		if err != nil {
			return 0, err
		}
		if last >= 0 {
			end = min(end, last)
		}
		if found == e.epoch && last > e.offset {
			return end, nil
		}
		end = min(end, e.offset)
	}
	if len(p.epochs) == epochsMax { // the divergence may be older than all of them
		end = min(end, start)
	}
	return end, nil
}

func (p *Partition) appendEpochs(encoded []byte) []byte {
	if len(p.epochs) > 0 {
		encoded = binary.AppendVarint(encoded, int64(len(p.epochs)))
	}
	for _, e := range p.epochs {
		encoded = binary.AppendVarint(binary.AppendVarint(encoded, int64(e.epoch)), p.next-e.offset)
	}
	return encoded
}

// restoreEpochs ignores a list that a reset has outdated.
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
