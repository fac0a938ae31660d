package meta

import (
	"fmt"
	"slices"
)

// GapsMax bounds Partition.Gaps.
const GapsMax = 16384

// Gap is a range of offsets [From, To) that an operator has given up. Records that were written there up to the leader
// epoch Epoch are no longer part of the partition. Later ones follow a truncation, and are.
type Gap struct {
	From, To int64
	Epoch    int32
	// Acceptance is higher than in the partition's earlier gaps. The batches that replace the records carry it, because
	// they can be lost in turn, and be replaced with other transaction markers.
	Acceptance int32
}

// LastAcceptance returns the highest Gap.Acceptance, or 0.
func (p *Partition) LastAcceptance() (last int32) {
	for _, g := range p.Gaps {
		last = max(last, g.Acceptance)
	}
	return last
}

// RecordGaps adds to Partition.Gaps, so that a restored replica learns of them. Its result is an Applied with one error.
type RecordGaps struct {
	Topic     TopicID
	Partition int32
	// Start is the log's start offset. Gaps below it are forgotten when the room is needed.
	Start int64
	// Gaps have the proposer's leader epoch.
	Gaps []Gap
}

const kindRecordGaps commandKind = 117

func (RecordGaps) kind() commandKind { return kindRecordGaps }

func (command RecordGaps) partition() (TopicID, int32) { return command.Topic, command.Partition }

func (command RecordGaps) apply(c *change) (Result, error) {
	return updateEach(c, []RecordGaps{command}, func(_ RecordGaps, p *Partition) error {
		gaps := slices.Clone(p.Gaps)
		for _, g := range command.Gaps {
			if g.Epoch != p.LeaderEpoch {
				return ErrStalePartition
			}
			gaps = append(slices.DeleteFunc(gaps, func(old Gap) bool { return g.From <= old.From && old.To <= g.To }), g)
		}
		if len(gaps) > GapsMax {
			gaps = slices.DeleteFunc(gaps, func(g Gap) bool { return g.To <= command.Start })
		}
		if len(gaps) > GapsMax {
			return fmt.Errorf("%w: a partition can have at most %d gaps; delete the first ones with ringlog topic trim", ErrInvalidRequest, GapsMax)
		}
		p.Gaps = gaps
		return nil
	})
}

func (command RecordGaps) encode(e *encoder) {
	e.id(command.Topic)
	e.signed(int64(command.Partition))
	e.signed(command.Start)
	e.gaps(command.Gaps)
}

func decodeRecordGaps(d *decoder) Command {
	return RecordGaps{Topic: d.id(), Partition: d.int32(), Start: d.signed(), Gaps: d.gaps()}
}

func (e *encoder) gaps(gaps []Gap) {
	encodeList(e, gaps, func(g Gap) {
		e.signed(g.From)
		e.signed(g.To)
		e.signed(int64(g.Epoch))
		e.signed(int64(g.Acceptance))
	})
}

func (d *decoder) gaps() []Gap {
	return decodeList(d, func() Gap { return Gap{d.signed(), d.signed(), d.int32(), d.int32()} })
}

func hasGaps(image *Image) bool {
	for _, p := range image.Partitions() {
		if len(p.Gaps) > 0 {
			return true
		}
	}
	return false
}

func encodeGaps(e *encoder, image *Image) {
	for _, p := range image.Partitions() {
		e.gaps(p.Gaps)
	}
}

func decodeGaps(d *decoder, image *Image) {
	for _, p := range image.Partitions() {
		p.Gaps = d.gaps()
	}
}
