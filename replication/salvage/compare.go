package salvage

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"ringlog/engine"
	"ringlog/record"
)

// Fingerprint identifies the content of a batch. Leader epochs cannot, because no checksum covers them.
type Fingerprint struct {
	Range
	Epoch        int32
	crc          uint32
	maxTimestamp int64
	// sparse says that some of its offsets have no record.
	sparse bool
}

// FingerprintOf requires an intact batch.
func FingerprintOf(b record.Batch) Fingerprint {
	return Fingerprint{Range{b.BaseOffset(), b.LastOffset() + 1}, b.LeaderEpoch(), b.CRC(), b.MaxTimestamp(), b.RecordCount() <= b.LastOffsetDelta()}
}

// Equal reports whether both batches have the same records at the same offsets.
func (f Fingerprint) Equal(other Fingerprint) bool {
	return f.Range == other.Range && f.crc == other.crc
}

// MayBeCompactionOf reports whether compaction could have made both batches from the same records.
func (f Fingerprint) MayBeCompactionOf(other Fingerprint) bool {
	return f.sparse || other.sparse || f.Range == other.Range && f.maxTimestamp == other.maxTimestamp
}

// HasEpochOf reports whether the log has the batch's offsets under the leader epoch in its header.
func (h History) HasEpochOf(batch record.Batch) bool {
	return h.accountsFor(max(batch.BaseOffset(), h.Start), batch.LeaderEpoch())
}

// EachData visits the intact batches with data records that overlap the ascending ranges, also if they are quarantined.
// Ranges that share a segment are read in one pass.
func (s *Source) EachData(ctx context.Context, ranges []engine.OffsetRange, visit func(record.Batch) error) error {
	for len(ranges) > 0 {
		n := 1
		for n < len(ranges) && !slices.ContainsFunc(s.segments, func(f sourceSegment) bool { return ranges[n-1].To <= f.base && f.base <= ranges[n].From }) {
			n++
		}
		group := ranges[:n]
		err := s.each(ctx, group[0].From, group[n-1].To, func(batch record.Batch) error {
			for len(group) > 1 && group[0].To <= batch.BaseOffset() {
				group = group[1:]
			}
			if batch.LastOffset() < group[0].From || batch.Control() || batch.RecordCount() == 0 {
				return nil
			}
			return visit(batch)
		})
		if err != nil {
			return err
		}
		ranges = ranges[n:]
	}
	return nil
}

// LacksBatches reports whether a defect of the log in directory provably has no intact batch. Unlike EachData it usually
// reads only the defect. A restored file may have other positions, so the base offsets at both ends must confirm them.
func LacksBatches(directory string, d engine.Defect) bool {
	file, err := os.Open(filepath.Join(directory, d.File))
	if err != nil {
		return false
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return false
	}
	s := scanner{file: file, size: info.Size(), searchEnd: d.End}
	begins := func(position, offset int64) bool {
		header := s.view(position, record.HeaderBytes)
		return header != nil && record.Batch(header).BaseOffset() == offset
	}
	if d.Position > 0 && !begins(d.Position, d.From) {
		return false
	}
	if !begins(d.End, d.To) {
		s.searchEnd = s.size
	}
	_, batch := s.search(d.Position, d.From, d.To)
	return batch == nil && s.err == nil
}
