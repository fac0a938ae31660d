package meta

import (
	"fmt"
	"slices"
)

// gapsMax bounds Partition.Gaps, Partition.GapMarkers and Partition.GapTransactions.
const gapsMax = 16384

// Gap is a range of offsets [From, To) that an operator has given up. Records that were written there up to the leader
// epoch Epoch are no longer part of the partition. Later ones follow a truncation, and are.
type Gap struct {
	From, To int64
	Epoch    int32
	// Acceptance is higher than in the partition's earlier gaps. The batches that replace the records carry it.
	Acceptance int32
}

// GapMarker is a transaction marker that stands in a gap. If the gap is lost again it gets the same markers, because
// compaction may have applied them to the records of some replica, which cannot be undone.
type GapMarker struct {
	Offset        int64
	Commit        bool
	ProducerID    int64
	ProducerEpoch int16
	Serial        int32
	Millis        int64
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
	// Markers ascend, and are all that Gaps have.
	Markers []GapMarker
	// Transactions are those that this acceptance has decided.
	Transactions []GapTransaction
}

const kindRecordGaps commandKind = 117

func (command RecordGaps) kind() commandKind {
	if len(command.Transactions) > 0 {
		return kindRecordGapOutcomes
	}
	return kindRecordGaps
}

func (command RecordGaps) partition() (TopicID, int32) { return command.Topic, command.Partition }

func (command RecordGaps) apply(c *change) (Result, error) {
	return updateEach(c, []RecordGaps{command}, func(_ RecordGaps, p *Partition) error {
		gaps, markers := slices.Clone(p.Gaps), slices.Clone(p.GapMarkers)
		for _, g := range command.Gaps {
			if g.Epoch != p.LeaderEpoch {
				return ErrStalePartition
			}
			gaps = append(slices.DeleteFunc(gaps, func(old Gap) bool { return g.From <= old.From && old.To <= g.To }), g)
			markers = slices.DeleteFunc(markers, func(old GapMarker) bool { return g.From <= old.Offset && old.Offset < g.To })
		}
		if markers = append(markers, command.Markers...); max(len(gaps), len(markers)) > gapsMax {
			gaps = slices.DeleteFunc(gaps, func(g Gap) bool { return g.To <= command.Start })
			markers = slices.DeleteFunc(markers, func(m GapMarker) bool { return m.Offset < command.Start })
		}
		transactions := command.withTransactions(p.GapTransactions)
		if max(len(gaps), len(markers), len(transactions)) > gapsMax {
			return fmt.Errorf("%w: a partition can have at most %d gaps, and as many transactions that reach into them; delete the first ones with ringlog topic trim", ErrInvalidRequest, gapsMax)
		}
		p.Gaps, p.GapMarkers, p.GapTransactions = gaps, markers, transactions
		return nil
	})
}

func (command RecordGaps) encode(e *encoder) {
	e.id(command.Topic)
	e.signed(int64(command.Partition))
	e.signed(command.Start)
	e.gaps(command.Gaps)
	e.gapMarkers(command.Markers)
	if len(command.Transactions) > 0 {
		e.gapTransactions(command.Transactions)
	}
}

func decodeRecordGaps(d *decoder) Command {
	return RecordGaps{Topic: d.id(), Partition: d.int32(), Start: d.signed(), Gaps: d.gaps(), Markers: d.gapMarkers()}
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

func (e *encoder) gapMarkers(markers []GapMarker) {
	encodeList(e, markers, func(m GapMarker) {
		e.signed(m.Offset)
		e.boolean(m.Commit)
		e.signed(m.ProducerID)
		e.signed(int64(m.ProducerEpoch))
		e.signed(int64(m.Serial))
		e.signed(m.Millis)
	})
}

func (d *decoder) gapMarkers() []GapMarker {
	return decodeList(d, func() GapMarker {
		return GapMarker{d.signed(), d.boolean(), d.signed(), d.int16(), d.int32(), d.signed()}
	})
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
		e.gapMarkers(p.GapMarkers)
	}
}

func decodeGaps(d *decoder, image *Image) {
	for _, p := range image.Partitions() {
		p.Gaps, p.GapMarkers = d.gaps(), d.gapMarkers()
	}
}
