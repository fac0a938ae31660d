package salvage

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"math"
	"os"
	"path/filepath"
	"slices"

	"ringlog/record"
)

// indexBytes is the distance between the entries of header.Index.
const indexBytes = 1 << 20

// summary derives a header from batches. A transaction's marker follows its records, so the suffix of a log tells the
// outcome of every transaction that has records in it.
type summary struct {
	*header
	digest hash.Hash
	open   map[int64]int64 // the first offset of each producer's open transaction
}

// newSummary begins at h.From.
func newSummary(h *header) *summary {
	h.To, h.FirstEpoch, h.LastEpoch = h.From, -1, -1
	h.Records, h.Bytes, h.Gaps, h.Index, h.Uncommitted = 0, 0, nil, nil, nil
	s := &summary{header: h, digest: sha256.New(), open: make(map[int64]int64)}
	s.digest.Write(h.Log[:])
	return s
}

func (s *summary) add(batch record.Batch) {
	s.skipTo(batch.BaseOffset())
	s.From = min(s.From, batch.BaseOffset())
	if s.FirstEpoch < 0 {
		s.FirstEpoch = batch.LeaderEpoch()
	}
	s.To, s.LastEpoch, s.LastCRC = batch.LastOffset()+1, batch.LeaderEpoch(), batch.CRC()
	s.digest.Write(batch[:record.HeaderBytes])
	producer := batch.ProducerID()
	_, open := s.open[producer]
	switch kind, _, marker := batch.Marker(); {
	case marker && open && kind == record.ControlAbort:
		s.end(producer, Aborted)
	case marker:
		delete(s.open, producer)
	case !batch.Control():
		s.Records += int64(batch.RecordCount())
		if batch.Transactional() && !open {
			s.open[producer] = batch.BaseOffset()
		}
	}
}

// skipTo records a gap. It may have had the marker of any open transaction, so a later marker decides none of them.
func (s *summary) skipTo(offset int64) {
	if offset > s.To {
		s.leaveOpen()
		s.Gaps, s.To = append(s.Gaps, Range{s.To, offset}), offset
	}
}

func (s *summary) leaveOpen() {
	for producer := range s.open {
		s.end(producer, Open)
	}
}

func (s *summary) end(producer int64, outcome Outcome) {
	s.Uncommitted = append(s.Uncommitted, transaction{producer, Range{s.open[producer], s.To}, outcome})
	delete(s.open, producer)
}

// finish completes the header of a log that had the offsets below end, and returns the id of its records.
func (s *summary) finish(end int64) string {
	s.skipTo(end)
	s.leaveOpen()
	slices.SortFunc(s.Uncommitted, func(a, b transaction) int {
		return cmp.Or(cmp.Compare(a.Producer, b.Producer), cmp.Compare(a.From, b.From))
	})
	return hex.EncodeToString(s.digest.Sum(nil)[:8])
}

// addFiles adds and indexes the batches in an entry's directory.
func (s *summary) addFiles(ctx context.Context, directory string) error {
	files, err := listSegments(directory)
	if err != nil {
		return err
	}
	for i, f := range files {
		path, limit, indexAt := filepath.Join(directory, f.name), int64(math.MaxInt64), int64(0)
		if i+1 < len(files) {
			limit = files[i+1].base
		}
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		s.Bytes += info.Size()
		err = scanFile(path, place{Offset: f.base}, limit, func(batch record.Batch, position int64) error {
			if batch.LastOffset() < s.From { // a linked segment may begin earlier
				return context.Cause(ctx)
			}
			if position >= indexAt {
				s.Index, indexAt = append(s.Index, indexEntry{f.base, place{batch.BaseOffset(), position}}), position+indexBytes
			}
			s.add(batch)
			return context.Cause(ctx)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// outcome returns how the transaction of a data batch ended.
func (h *header) outcome(batch record.Batch) Outcome {
	at, found := slices.BinarySearchFunc(h.Uncommitted, batch.BaseOffset(), func(t transaction, offset int64) int {
		return cmp.Or(cmp.Compare(t.Producer, batch.ProducerID()), cmp.Compare(min(max(offset, t.From), t.To-1), offset))
	})
	if found && batch.Transactional() {
		return h.Uncommitted[at].Outcome
	}
	return Committed
}
