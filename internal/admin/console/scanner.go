package console

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"ringlog/internal/admin/skew"
	"ringlog/record"
)

// scanner walks one partition from result.Next. It always passes at least one offset, so paging makes progress.
type scanner struct {
	*scanRequest
	result *scanResult
	// read visits at least one batch: that with offset, or after compaction a later one.
	read   func(offset int64, visit batchVisitor) error
	budget int
	until  time.Time
	reader record.Reader
	kept   int // bytes of the records to return
	memory scanMemory
	// starved ends the scan at starvedAt, a record for which there was no memory.
	starved   error
	starvedAt int64
}

// keptShare is the part of the budget that may be returned, rather than only searched.
const keptShare = 8

func (s *scanner) spent() bool { return s.result.Bytes >= s.budget || time.Now().After(s.until) }

func (s *scanner) full() bool {
	return len(s.result.Records) >= s.Limit || len(s.result.Records) > 0 && s.kept >= s.budget/keptShare
}

func (s *scanner) run(floor int64) error {
	defer s.memory.release()
	defer s.reader.Close()
	if s.Backward {
		return s.backward(max(floor, s.result.Start))
	}
	return s.forward()
}

// hungry reports whether to read on. Without a filter time is no limit: a page would come out short on a busy broker.
func (s *scanner) hungry() bool {
	return !s.full() && (s.result.Bytes == 0 || s.result.Bytes < s.budget && (s.Filter.empty() || !s.spent()))
}

func (s *scanner) forward() error {
	r := s.result
	for r.Next < r.End && s.hungry() {
		before := r.Next
		err := s.read(r.Next, func(batch record.Batch, hidden bool) bool {
			next := min(batch.LastOffset()+1, r.End)
			s.walk(batch, hidden, r.Next, r.End, func(found scannedRecord) bool {
				if s.keep(found); s.full() && found.Error == "" {
					next = found.Offset + 1
				}
				return !s.full()
			})
			if s.starved != nil {
				r.Next = s.starvedAt
				return false
			}
			r.Next = max(r.Next, next)
			return r.Next < r.End && s.hungry()
		})
		if err = cmp.Or(err, s.starved); err != nil {
			return err
		}
		if r.Next == before {
			return errNoProgress
		}
	}
	return nil
}

var errNoProgress = errors.New("the log returned no further batch")

// backward reads windows of growing size that end at result.Next, since a log can only be read forward.
func (s *scanner) backward(floor int64) error {
	r := s.result
	for size := int64(1); r.Next > floor && s.hungry(); {
		before := r.Bytes
		found, from, complete, err := s.window(max(floor, r.Next-size), floor)
		if err != nil || !complete {
			return err
		}
		for _, one := range slices.Backward(found) {
			if s.keep(one); s.full() {
				from = one.Offset
				break
			}
		}
		if r.Next = from; r.Bytes-before < scanFetchBytes*2 {
			size = min(size*4, 1<<40)
		}
	}
	return nil
}

// window returns the last matches before result.Next that may still be kept, and the offset from which it has searched:
// at most from, since the first batch is read anyway. It gives up on a window that is far larger than the budget.
func (s *scanner) window(from, floor int64) (found []scannedRecord, searched int64, complete bool, err error) {
	to, wanted, size := s.result.Next, s.Limit-len(s.result.Records), 0
	searched = from
	for at := from; at < to; {
		if at > from && s.result.Bytes > 2*s.budget {
			return nil, 0, false, nil
		}
		before := at
		err := s.read(at, func(batch record.Batch, hidden bool) bool {
			if at == from {
				searched = min(from, max(batch.BaseOffset(), floor))
				if s.Filter.empty() { // spares copying the records that would be dropped
					searched = max(searched, min(from, to-int64(wanted)))
				}
			}
			s.walk(batch, hidden, searched, to, func(one scannedRecord) bool {
				found, size = append(found, one), size+one.bytes()
				for len(found) > wanted || len(found) > 1 && s.kept+size-found[0].bytes() >= s.budget/keptShare {
					size, found[0], found = size-found[0].bytes(), scannedRecord{}, found[1:]
				}
				return true
			})
			at = max(at, batch.LastOffset()+1)
			return at < to && s.starved == nil
		})
		if err = cmp.Or(err, s.starved); err == nil && at == before {
			err = errNoProgress
		}
		if err != nil {
			return nil, 0, false, err
		}
	}
	return found, searched, true, nil
}

func (s *scanner) keep(r scannedRecord) {
	s.result.Records, s.kept = append(s.result.Records, r), s.kept+r.bytes()
}

// The memory of a scannedRecord and of a header, without their excerpts.
const perRecord, perHeader = 200, 64

// bytes is the memory that the record takes.
func (r *scannedRecord) bytes() int {
	size := perRecord + len(r.Key.Data) + len(r.Value.Data) + perHeader*len(r.Headers)
	for _, h := range r.Headers {
		size += len(h[0].Data) + len(h[1].Data)
	}
	return size
}

// walk visits the matching records of a batch with offsets in [from, to).
func (s *scanner) walk(batch record.Batch, hidden bool, from, to int64, visit func(scannedRecord) bool) {
	s.result.Bytes += len(batch)
	if hidden || batch.BaseOffset() >= to {
		return
	}
	facts := batchFacts{batch.RecordCount(), len(batch), batch.Codec().String(), batch.ProducerID(), batch.LeaderEpoch(), batch.Transactional(), batch.LogAppendTime()}
	plain, next := 0, max(from, batch.BaseOffset())
	defer func() { s.result.Bytes += max(0, plain-len(batch)) }() // decompression counts too
	for s.reader.Reset(batch); ; {
		size, more := s.reader.NextWithin(s.memory.within(batch))
		if !more {
			break
		}
		r := s.reader.Record()
		if plain += size; r.Offset >= to {
			return
		}
		if r.Offset >= from && size > s.memory.within(batch) { // it was only skimmed
			from, plain = r.Offset, 0
			s.reader.Close()
			if s.starved, s.starvedAt = s.memory.grow(size), from; s.starved != nil {
				return
			}
			s.reader.Reset(batch)
			continue
		}
		if next = max(next, r.Offset+1); r.Offset >= from && s.Filter.matches(r) && !visit(s.copyOf(r, facts)) {
			return
		}
	}
	if err := s.reader.Err(); err != nil && next < to && next <= batch.LastOffset() {
		visit(scannedRecord{Offset: next, Timestamp: batch.MaxTimestamp(), Key: excerpt{Size: -1}, Value: excerpt{Size: -1}, Batch: facts, Error: err.Error()})
	}
}

func (s *scanner) copyOf(r *record.Record, facts batchFacts) scannedRecord {
	one := scannedRecord{Offset: r.Offset, Timestamp: r.Timestamp, Key: excerptOf(r.Key, s.KeyBytes), KeyDigest: skew.Digest(r.Key), Value: excerptOf(r.Value, s.ValueBytes), HeaderCount: r.HeaderCount, Batch: facts}
	for headers, left := r.Headers(), r.HeaderCount; s.ValueBytes > 0 && len(one.Headers) < headersMax; left-- {
		h, more := headers.Next()
		if !more {
			break
		}
		if !s.LastHeaders || left <= headersMax {
			one.Headers = append(one.Headers, [2]excerpt{excerptOf(h.Key, headerBytesMax), excerptOf(h.Value, headerBytesMax)})
		}
	}
	return one
}
