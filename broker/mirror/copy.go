package mirror

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"ringlog/group/txn"
	"ringlog/meta"
	"ringlog/record"
)

const (
	// fillerOffsetsMax is how many offsets one empty batch covers.
	fillerOffsetsMax = 1 << 30
	// gapMax bounds a gap. A plan also ends once it covers that many offsets, which bounds its empty batches.
	gapMax = 1 << 44
	// newEpochsMax bounds the epochs that one response adds, so that those of uncommitted batches stay in metadata.
	newEpochsMax = meta.SourceEpochsMax / 4
	noEpoch      = -1
)

var errUnsupported = errors.New("the source's records cannot be copied")

// fetched is one partition of a fetch response.
type fetched struct {
	// position is the offset that was requested. It lies above the log end if the source starts there.
	position  int64
	sourceEnd int64
	data      []byte
}

// copyPlan is what to append for a response.
type copyPlan struct {
	// batches are contiguous, from the log end to next.
	batches []record.Batch
	next    int64
	// epochs, if epochsChanged, must be in metadata before the batches are appended.
	epochs        []meta.SourceEpoch
	epochsChanged int
	// compactedBelow, unless 0, follows the last batch in or before which the source has removed records.
	compactedBelow int64
	// diverged says that a batch has records on both sides of the log end.
	diverged bool
	// lostMarkers says that a gap is too small for the markers of the transactions that it interrupts.
	lostMarkers bool
}

// planCopy turns a response into batches that continue a log that ends at next. It returns an error only if the first
// batch is unusable; otherwise the next response begins with that batch.
func planCopy(epochs []meta.SourceEpoch, next int64, f fetched) (copyPlan, error) {
	plan := copyPlan{next: next, epochs: epochs}
	for rest := f.data; plan.epochsChanged < newEpochsMax && !plan.diverged && plan.next-next < gapMax; {
		batch, after, err := record.Next(rest)
		if len(rest) > 16 && record.Batch(rest).Magic() < record.Magic { // older formats have shorter headers
			err = fmt.Errorf("%w: offset %d has message format %d, from before Kafka 0.11", errUnsupported, plan.next, record.Batch(rest).Magic())
		}
		if err == record.ErrShort {
			break
		}
		if err == nil {
			err = batch.Check()
		}
		if err == nil {
			err = plan.add(batch, f)
		}
		if err != nil && len(plan.batches) == 0 {
			return plan, err
		} else if err != nil {
			break
		}
		rest = after
	}
	if plan.next < f.position && f.position == f.sourceEnd && !plan.diverged { // the source is empty
		if f.position-plan.next > gapMax {
			return plan, fmt.Errorf("%w: its first offset is %d", errUnsupported, f.position)
		}
		plan.enterEpoch(noEpoch, f.position-1)
		plan.fill(f.position)
	}
	return plan, nil
}

func (p *copyPlan) add(batch record.Batch, f fetched) error {
	base, last := batch.BaseOffset(), batch.LastOffset()
	switch {
	case last < p.next:
		return nil
	case base > max(p.next, f.position) && base >= f.sourceEnd: // no checksum covers the base offset
		return fmt.Errorf("the batch at offset %d lies beyond the source's high watermark %d", base, f.sourceEnd)
	case base-p.next > gapMax:
		return fmt.Errorf("%w: offset %d follows %d", errUnsupported, base, p.next)
	case base < p.next: // Ringlog's compaction extends batches over the offsets that it removes
		var err error
		if p.diverged, err = hasRecordFrom(batch, p.next); err != nil || p.diverged {
			return err
		}
	}
	empty := batch.RecordCount() == 0 || isEndMarker(batch)
	if empty || base > max(p.next, f.position) || int64(batch.RecordCount()) <= last-base {
		p.compactedBelow = last + 1
	}
	p.enterEpoch(batch.LeaderEpoch(), last)
	if base < p.next || empty { // an empty batch must not open a transaction
		p.fill(last + 1)
		return nil
	}
	p.fill(base)
	p.batches, p.next = append(p.batches, batch), last+1
	return nil
}

// isEndMarker recognizes the control batch that a Ringlog source sends in place of a last record that compaction has
// removed. It is not in the source's log, and differs between responses.
func isEndMarker(batch record.Batch) bool { return batch.Control() && !batch.HasProducerID() }

// fill covers the offsets up to end with empty batches.
func (p *copyPlan) fill(end int64) {
	for p.next < end {
		count := min(end-p.next, fillerOffsetsMax)
		var builder record.Builder
		builder.Reset(record.BuilderOptions{BaseOffset: p.next})
		builder.SetLastOffsetDelta(int32(count - 1))
		filler, _ := builder.Build() // only compression fails
		p.batches, p.next = append(p.batches, filler), p.next+count
	}
}

// abortInGap puts an abort marker for each open transaction into the gap below position, if the plan begins with one.
// The source has deleted their records and perhaps their markers, so a later commit must not apply to them.
func (p *copyPlan) abortInGap(open []txn.Producer, position, nowMillis int64) error {
	if len(open) == 0 || len(p.batches) == 0 || p.batches[0].RecordCount() > 0 || p.batches[0].BaseOffset() >= position {
		return nil
	}
	gap, end := copyPlan{next: p.batches[0].BaseOffset()}, p.batches[0].LastOffset()+1
	if p.lostMarkers = int64(len(open)) > min(end, position)-gap.next; p.lostMarkers {
		return nil
	}
	for _, producer := range open {
		marker, err := txn.Marker{Producer: producer}.Batch(nowMillis)
		if err != nil {
			return err
		}
		marker.SetBaseOffset(gap.next)
		gap.batches, gap.next = append(gap.batches, marker), gap.next+1
	}
	gap.fill(end)
	p.batches = append(gap.batches, p.batches[1:]...)
	return nil
}

// enterEpoch notes the source's epoch for the offsets from next to last. A gap counts as part of the batch after it:
// the epoch before it may end where the gap begins. Entries from next on are left over from batches that were never stored.
func (p *copyPlan) enterEpoch(epoch int32, last int64) {
	if epochAt(p.epochs, p.next) == epoch && epochAt(p.epochs, last) == epoch {
		return
	}
	kept := slices.DeleteFunc(slices.Clone(p.epochs), func(e meta.SourceEpoch) bool { return e.Start >= p.next })
	if epochAt(kept, p.next) != epoch {
		kept = append(kept, meta.SourceEpoch{Epoch: epoch, Start: p.next})
	}
	p.epochs = kept[max(len(kept)-meta.SourceEpochsMax, 0):]
	p.epochsChanged++
}

// epochAt returns the source's leader epoch of a mirrored offset, or noEpoch.
func epochAt(epochs []meta.SourceEpoch, offset int64) int32 {
	for _, e := range slices.Backward(epochs) {
		if e.Start <= offset {
			return e.Epoch
		}
	}
	return noEpoch
}

func hasRecordFrom(batch record.Batch, offset int64) (bool, error) {
	decoding.Lock()
	defer decoding.Unlock()
	var reader record.Reader
	defer reader.Close()
	for reader.Skim(batch); reader.Next(); {
		if reader.Record().Offset >= offset {
			return true, nil
		}
	}
	return false, reader.Err()
}

// stateAfter returns the metadata, if any, that must be committed before the plan's batches are appended to a log that
// ends at next. A fault forbids the append, and so does needsAudit. syncedMillis is when the copy was last complete,
// and v is the result of its last audit.
func (p *copyPlan) stateAfter(state meta.MirrorPartition, config *meta.TopicConfig, v *verdict, next, syncedMillis, nowMillis int64, timeAgreed bool) (report *meta.MirrorPartition, needsAudit bool) {
	horizonMillis := nowMillis - config.TombstoneMillis
	if !timeAgreed {
		horizonMillis = math.MaxInt64
		syncedMillis = 0 // a stamp from a clock that is ahead would hide missed tombstones later
	}
	syncedMillis = max(syncedMillis, state.SyncedMillis)
	if next <= state.From { // nothing that a missed tombstone could delete is here yet
		syncedMillis = nowMillis
	}
	const refreshMillisMin = 60_000
	switch {
	case p.diverged:
		state.Fault, state.FaultOffset = meta.MirrorDiverged, p.next
	case p.lostMarkers:
		state.Fault, state.FaultOffset = meta.MirrorLostMarkers, next
	case v.missed:
		state.Fault, state.FaultOffset = meta.MirrorLostTombstones, next
	case config.Compact && p.compactedBelow > 0 && nowMillis-syncedMillis > config.TombstoneMillis && !v.permits(p, next, horizonMillis):
		return nil, true
	case p.epochsChanged == 0 && (!config.Compact || syncedMillis-state.SyncedMillis < max(config.TombstoneMillis/10, refreshMillisMin)):
		return nil, false
	default:
		state.Epochs, state.SyncedMillis = p.epochs, syncedMillis
	}
	return new(state), false
}
