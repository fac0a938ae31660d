package console

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"ringlog/admin/skew"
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
	// countUntil is when a request stops counting records.
	countUntil time.Time
	reader     record.Reader
	kept       int // bytes of the records to return
	memory     scanMemory
	yielder    *yielder
	// stopped ends the scan at stoppedAt, a record for which there was no memory or no time.
	stopped   error
	stoppedAt int64
	// examiner is nil without a search.
	examiner examiner
	// examined counts its calls.
	examined int64
	// unmatched is scannedRecord.Unmatched for the record that it has examined last.
	unmatched bool
}

// examiner applies a search to records.
type examiner interface {
	// examine returns an error to end the scan.
	examine(partition int32, r *record.Record) (finding, error)
	summarize(r *record.Record) *recordSummary
}

// finding is the outcome of a search for one record. At most one field is set.
type finding struct {
	matches bool
	// unexamined says why it is unknown whether the record matches, and typeError why the expression failed.
	unexamined, typeError string
}

// errOverdue interrupts a batch that takes too long to examine.
var errOverdue = errors.New("the search is out of time")

// keptShare is the part of the budget that may be returned, rather than only searched.
const keptShare = 8

func (s *scanner) spent() bool { return s.result.Bytes >= s.budget || time.Now().After(s.until) }

func (s *scanner) full() bool {
	return len(s.result.Records) >= s.Limit || len(s.result.Records) > 0 && s.kept >= s.budget/keptShare
}

func (s *scanner) run(floor int64) error {
	defer s.memory.release()
	defer s.reader.Close()
	if s.examiner != nil {
		if err := s.memory.beginSearch(); err != nil {
			return err
		}
	}
	if s.Backward {
		return s.backward(max(floor, s.result.Start))
	}
	return s.forward()
}

// hungry reports whether to read on. Without a filter time is no limit: a page would come out short on a busy broker.
func (s *scanner) hungry() bool {
	return !s.full() && (s.result.Bytes == 0 || s.result.Bytes < s.budget && (!s.selective() || !s.spent()))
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
			if s.stopped != nil {
				r.Next = s.stoppedAt
				return false
			}
			r.Next = min(s.Filter.next(max(r.Next, next)), r.End)
			return r.Next < r.End && s.hungry()
		})
		if err = cmp.Or(err, s.stopped); errors.Is(err, errOverdue) {
			return nil
		} else if err != nil {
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
	for size, first := int64(1), r.Next; r.Next > floor && s.hungry(); {
		before, missed := r.Bytes, r.misses
		found, from, complete, err := s.window(max(floor, r.Next-size), floor)
		// The end of a slow batch is tried again. This terminates, because one record is never overdue.
		for grace := scanTime / time.Duration(max(len(s.Parts), 1)); errors.Is(err, errOverdue) && r.Next == first; {
			floor = max(floor, r.Next-max(s.examined/2, 1))
			s.stopped, s.examined, s.until, r.misses = nil, 0, time.Now().Add(grace-scanTime), missed
			found, from, complete, err = s.window(floor, floor)
		}
		if err != nil || !complete {
			if r.misses = missed; errors.Is(err, errOverdue) {
				return nil
			}
			return err
		}
		for _, one := range slices.Backward(found) {
			one.misses = missed.plus(r.misses).minus(one.misses) // the window was read forward
			if s.keep(one); s.full() {
				from, r.misses = one.Offset, one.misses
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
				if !s.selective() { // spares copying the records that would be dropped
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
			return at < to && s.stopped == nil
		})
		if err = cmp.Or(err, s.stopped); err == nil && at == before {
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
	size := perRecord + len(r.Key.Data) + len(r.Value.Data) + perHeader*len(r.Headers) + r.Summary.bytes()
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
		s.yielder.after(size)
		r := s.reader.Record()
		if plain += size; r.Offset >= to {
			return
		}
		if r.Offset >= from && size > s.memory.within(batch) { // it was only skimmed
			from, plain = r.Offset, 0
			s.reader.Close()
			if s.stopped, s.stoppedAt = s.memory.grow(size), from; s.stopped != nil {
				return
			}
			s.reader.Reset(batch)
			continue
		}
		if next = max(next, r.Offset+1); r.Offset >= from && s.matches(r) && !visit(s.copyOf(r, facts)) || s.stopped != nil {
			return
		}
	}
	if err := s.reader.Err(); err != nil && next < to && next <= batch.LastOffset() {
		visit(scannedRecord{Offset: next, Timestamp: batch.MaxTimestamp(), Key: excerpt{Size: -1}, Value: excerpt{Size: -1}, Batch: facts, Error: err.Error(), misses: s.result.misses})
	}
}

// matches counts a record that cannot be examined, and may stop the scan.
func (s *scanner) matches(r *record.Record) bool {
	if passes := s.Filter.matches(r); !passes || s.examiner == nil {
		return passes
	}
	if s.examined > 0 && time.Since(s.until) > scanTime {
		s.stopped, s.stoppedAt = errOverdue, r.Offset
		return false
	}
	s.examined++
	found, err := s.examiner.examine(s.result.Partition, r)
	if s.stopped, s.stoppedAt = err, r.Offset; found.unexamined != "" {
		s.result.Unexamined, s.result.Reason = s.result.Unexamined+1, found.unexamined
	} else if found.typeError != "" {
		s.result.TypeErrors, s.result.TypeError = s.result.TypeErrors+1, found.typeError
	}
	s.unmatched = !found.matches && err == nil && s.KeepsEmpty && r.Key == nil && r.Value == nil
	return found.matches || s.unmatched
}

func (s *scanner) copyOf(r *record.Record, facts batchFacts) scannedRecord {
	one := scannedRecord{Offset: r.Offset, Timestamp: r.Timestamp, Key: excerptOf(r.Key, s.KeyBytes), KeyDigest: skew.Digest(r.Key), Value: excerptOf(r.Value, s.ValueBytes), HeaderCount: r.HeaderCount, Batch: facts}
	one.misses, one.Unmatched = s.result.misses, s.unmatched
	if s.WholeHeaders {
		one.Headers = wholeHeaders(r, s.KeyBytes+s.ValueBytes-len(one.Key.Data)-len(one.Value.Data))
		return one
	}
	if s.examiner != nil && (one.Key.cut() || one.Value.cut()) {
		one.Summary = s.examiner.summarize(r)
	}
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

func wholeHeaders(r *record.Record, room int) (kept [][2]excerpt) {
	for headers := r.Headers(); ; {
		h, more := headers.Next()
		if room -= perHeader + len(h.Key) + len(h.Value); !more || room < 0 {
			return kept
		}
		kept = append(kept, [2]excerpt{excerptOf(h.Key, len(h.Key)), excerptOf(h.Value, len(h.Value))})
	}
}
