package repair

import (
	"maps"
	"slices"

	"ringlog/record"
)

// Each replica compacts on its own. It removes aborted batches and rewrites committed ones as plain batches, which cannot
// be undone. So a transaction needs a marker if any replica still has its batches, and it must commit if any has rewritten one.
//
// A compacted log that needs the gap later, as after a restore or a restart, is replaced as a whole after 10 s. A gap
// has no marker for a transaction that every replica had compacted, so such a log is patched only if it has compacted
// up to the gap and no intact replica can replace it. A log that has compacted less than the offset in the metadata is
// never patched with a gap. A follower that has left the ISR, or restarts during its first copy, does not replicate
// one, and is refilled once its leader is intact. If no replica can replace such a leader, the operator accepts the gap
// again, which decides only the transactions that no earlier acceptance has seen.

// evidence is what the copies of a run say about its outcome.
type evidence struct {
	// committed says that a copy has one of its batches as a plain batch with records.
	committed bool
	// holders have its last batch unchanged. Any other witness may have replayed its log after aborted records were removed.
	holders []int32
}

// AddCopies takes the next readable batches of each copy, by broker id. It ignores those that begin at or after end.
func (t *Transactions) AddCopies(copies map[int32][]byte, end int64) {
	type merged struct {
		batch record.Batch // the transactional form, if a copy has it
		evidence
	}
	byOffset := make(map[int64]merged)
	for _, id := range slices.Sorted(maps.Keys(copies)) {
		for batch, rest, err := record.Next(copies[id]); err == nil && batch.BaseOffset() < end; batch, rest, err = record.Next(rest) {
			m := byOffset[batch.BaseOffset()]
			switch {
			case batch.RecordCount() == 0:
			case batch.Transactional():
				m.batch, m.holders = batch, append(m.holders, id)
			default:
				m.committed = true
			}
			if m.batch == nil {
				m.batch = batch
			}
			byOffset[batch.BaseOffset()] = m
		}
	}
	for _, offset := range slices.Sorted(maps.Keys(byOffset)) {
		t.add(byOffset[offset].batch, byOffset[offset].evidence)
	}
}

// Comparable returns the offsets at which another replica's batches may be passed to AddCopies. If it lacks offsets below
// Compacted that are not lost, no copy may have a marker that was there, and its earlier batches would seem to belong to
// their producer's next transaction.
func (s *Situation) Comparable(id int32, lost Ranges) Ranges {
	other := s.Others[id]
	if !other.Matched {
		return nil
	}
	usable := other.Readable().Without(s.Rejected[id])
	if holes := Between(0, s.Compacted).Without(usable).Without(lost); len(holes) > 0 {
		return usable.Without(Between(0, holes[len(holes)-1].To))
	}
	return usable
}
