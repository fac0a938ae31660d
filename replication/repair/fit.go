package repair

import (
	"errors"
	"fmt"
	"slices"

	"ringlog/engine"
	"ringlog/engine/segment"
	"ringlog/record"
)

// ErrMismatch is returned for batches that cannot be the ones that the damaged log had.
var ErrMismatch = errors.New("the copy has other records")

// Target is the part of a damaged log that batches are fitted to.
type Target struct {
	engine.OffsetRange
	// Start is the log's start offset. A source need not have the offsets below it.
	Start  int64
	Epochs engine.Epochs
	// Header is engine.Defect.Header.
	Header record.Batch
	// Guess is engine.Defect.Guess.
	Guess engine.EpochGuess
	// Matched says that the source is a replica, and that both logs are prefixes of the leader's. If their epochs differ,
	// then one of them is corrupt.
	Matched bool
}

// Fit returns batches that begin at t.From and end at or before t.To, made from consecutive batches of another copy of
// which the first has t.From or t.Start. Compaction extends batches over the offsets of those that it removes, so the
// first and the last may reach outside. It may change data.
func (t Target) Fit(data []byte) (fitted []byte, err error) {
	for next := t.From; len(data) > 0 && next < t.To; {
		var batch record.Batch
		if batch, data, err = record.Next(data); err == nil {
			err = batch.Check()
		}
		if err != nil {
			return nil, err
		}
		base, end := batch.BaseOffset(), min(batch.LastOffset()+1, t.To)
		if base > next && base <= t.Start && base < t.To {
			fitted, next = t.appendEmpty(fitted, next, base, record.NoSequence), base
		}
		if end > t.Start {
			t.Epochs = t.Guess.Correct(t.Epochs, next, end, batch.LeaderEpoch())
		}
		epoch, epochEnd := t.epochAt(max(next, min(t.Start, end-1)))
		switch {
		case base > next || end <= next:
			return nil, fmt.Errorf("%w: its batch at offset %d does not follow offset %d", ErrMismatch, base, next-1)
		case base < next && hasRecordFrom(batch, next), end <= batch.LastOffset() && base == next && hasRecordFrom(batch, end),
			end > epochEnd && hasRecordFrom(batch, epochEnd):
			return nil, fmt.Errorf("%w: its batch at offset %d has other boundaries", ErrMismatch, base)
		case contradicts(t.Header, batch):
			return nil, fmt.Errorf("%w: its batch at offset %d has another checksum and timestamp", ErrMismatch, base)
		case (batch.LeaderEpoch() != epoch || end > epochEnd) && !t.Matched && !identifies(t.Header, batch):
			return nil, fmt.Errorf("%w: offset %d has leader epoch %d there and %d here", ErrMismatch, next, batch.LeaderEpoch(), epoch)
		case isGapBatch(batch): // Extend would make it an ordinary empty batch
			fitted = t.appendEmpty(fitted, next, end, batch.BaseSequence())
		case base < next:
			fitted = t.appendEmpty(fitted, next, end, record.NoSequence)
		default:
			if end <= batch.LastOffset() {
				batch.Extend(int32(end - 1 - base))
			}
			batch.SetLeaderEpoch(epoch)
			fitted = append(fitted, batch...)
		}
		next = end
	}
	if len(fitted) == 0 {
		return nil, fmt.Errorf("no batch at offset %d", t.From)
	}
	return fitted, nil
}

// identifies reports whether the stored header of a corrupt batch has the offset and the checksum of batch.
func identifies(header, batch record.Batch) bool {
	return header != nil && header.BaseOffset() == batch.BaseOffset() && header.CRC() == batch.CRC()
}

// contradicts reports whether the stored header of a corrupt batch is that of another batch. Corruption that changes
// the checksum and both timestamps but spares the fields between them is not plausible. Batches that
// compaction has changed, and markers, which may stand in a gap, are not compared.
func contradicts(header, batch record.Batch) bool {
	if header == nil || header.BaseOffset() != batch.BaseOffset() {
		return false
	}
	original := func(b record.Batch) bool {
		_, hasHorizon := b.DeleteHorizon()
		return b.SizeBytes() > record.HeaderBytes && b.RecordCount() == b.LastOffsetDelta()+1 && !hasHorizon && !b.Control()
	}
	return original(header) && original(batch) && header.CRC() != batch.CRC() &&
		header.BaseTimestamp() != batch.BaseTimestamp() && header.MaxTimestamp() != batch.MaxTimestamp()
}

func hasRecordFrom(batch record.Batch, offset int64) bool {
	var reader record.Reader
	defer reader.Close()
	for reader.Skim(batch); reader.Next(); {
		if reader.Record().Offset >= offset {
			return true
		}
	}
	return reader.Err() != nil
}

// epochAt returns the leader epoch of an offset and where that epoch ends, at the latest at t.To.
func (t Target) epochAt(offset int64) (epoch int32, end int64) {
	at := slices.IndexFunc(t.Epochs, func(e segment.Epoch) bool { return e.Start > offset })
	switch {
	case len(t.Epochs) == 0:
		return 0, t.To
	case at < 0:
		return t.Epochs.Last(), t.To
	case at == 0 && len(t.Epochs) == 1: // older epochs are forgotten
		return t.Epochs[0].Epoch, t.To
	}
	at = max(at, 1)
	return t.Epochs[at-1].Epoch, min(t.Epochs[at].Start, t.To)
}

// appendEmpty appends batches without records for the offsets [from, to), one for each leader epoch. They are gap batches
// unless sequence is record.NoSequence.
func (t Target) appendEmpty(dst []byte, from, to int64, sequence int32) []byte {
	producerEpoch := record.GapProducerEpoch
	if sequence == record.NoSequence {
		producerEpoch = record.NoProducerEpoch
	}
	var b record.Builder
	for from < to {
		epoch, end := t.epochAt(from)
		b.Reset(record.BuilderOptions{BaseOffset: from, LeaderEpoch: epoch,
			Idempotent: true, ProducerID: record.NoProducerID, ProducerEpoch: producerEpoch, BaseSequence: sequence})
		b.SetLastOffsetDelta(int32(min(end, to) - 1 - from))
		dst, from = append(dst, build(&b)...), min(end, to)
	}
	return dst
}

func build(b *record.Builder) record.Batch {
	batch, err := b.Build()
	if err != nil {
		panic("repair: building an uncompressed batch: " + err.Error()) // only a compressor fails
	}
	return batch
}

// Fill returns the batches that stand for the lost offsets of t: the markers, which ascend, and gap batches between them.
func (t Target) Fill(markers []Marker, acceptance int32) (filled []byte) {
	next, sequence := t.From, gapSequence-acceptance
	var b record.Builder
	for _, m := range markers {
		if m.Offset < next || m.Offset >= t.To {
			continue
		}
		epoch, _ := t.epochAt(m.Offset)
		b.Reset(record.BuilderOptions{BaseOffset: m.Offset, LeaderEpoch: epoch, Transactional: true, Control: true,
			Idempotent: true, ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, BaseSequence: sequence})
		b.AppendEndTransaction(m.Millis, m.Kind, m.Serial)
		filled, next = append(t.appendEmpty(filled, next, m.Offset, sequence), build(&b)...), m.Offset+1
	}
	return t.appendEmpty(filled, next, t.To, sequence)
}
