package client

// A consumer's input must not be committed if its output was aborted. The call that aborts need not name the consumer,
// and there may be no such call, as when a fenced producer is dropped. So nothing relies on a consumer being told.
// Instead, every transactional producer keeps a ledger of the output that it has not committed, and every commit of
// offsets compares the consumer's pending input with the ledgers of the process. A logical clock orders the events.
//
// Output that was written since the input was polled, and not committed, blocks the commit. The exception is output
// that has been repeated before the consumer polled again.
//
// The client cannot see which output stems from which input, so it has to choose the ledgers that count:
//
//   - Those of each transactional ID that the consumer has been passed to, in any Client.
//   - When the consumer commits with an ID for the first time, and that producer wrote nothing for the first pending
//     records, those of all producers that have never been passed a consumer. One of them may be its predecessor.

import (
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
	"sync/atomic"
)

// Beyond the first two limits the oldest entry is forgotten, and input that is even older can no longer be committed.
const (
	ledgerAbortsMax  = 64
	closedLedgersMax = 1024
	// linksMax is how many transactional IDs a consumer remembers.
	linksMax = 64
)

var errOutputNotCommitted = fmt.Errorf("%w: cannot commit records whose output was aborted or is in another open transaction: "+
	"pass the consumer to AbortTransaction, or create a new consumer, to read them again", ErrTransactionState)

// tick is a time of the logical clock. Zero means never.
type tick = uint64

var logicalClock atomic.Uint64

// ledgers are those of all open transactional producers, and of the closed ones that have lost output.
var ledgers ledgerSet

type ledgerSet struct {
	mu        sync.Mutex // is taken before that of a ledger
	all       []*ledger
	closed    []*ledger // oldest first
	forgotten tick      // the last write of a ledger that was dropped
}

// output summarizes the records of one transaction.
type output struct {
	began, wrote tick // of the first and the last record
	ended        tick
	records      int
	head         uint32 // checksum of the first record
}

type transactionKey struct{ cluster, id string }

// ledger is the history of one transactional producer.
type ledger struct {
	key     transactionKey
	created tick

	mu           sync.Mutex
	open         output
	committed    output // the last transaction with records
	aborted      []output
	forgotten    tick // the last write of an entry that was dropped from aborted
	hasConsumers bool
	closed       bool
}

func (s *ledgerSet) add(key transactionKey) *ledger {
	l := &ledger{key: key, created: logicalClock.Add(1)}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, l)
	return l
}

// close keeps the ledger of a closed producer only if it has lost output.
func (s *ledgerSet) close(l *ledger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	if l.lastLostWrite() > 0 {
		s.closed = append(s.closed, l)
		if len(s.closed) <= closedLedgersMax {
			return
		}
		l = s.closed[0]
		s.closed = slices.Delete(s.closed, 0, 1)
		s.forgotten = max(s.forgotten, l.lastLostWrite())
	}
	s.all = slices.DeleteFunc(s.all, func(other *ledger) bool { return other == l })
}

func (l *ledger) lastLostWrite() tick {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.aborted); n > 0 {
		return max(l.open.wrote, l.aborted[n-1].wrote)
	}
	return l.open.wrote
}

// noteRecord adds a record to the open transaction.
func (l *ledger) noteRecord(r *Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open.records == 0 {
		l.open.began, l.open.head = logicalClock.Add(1), checksum(r.Key)*31+checksum(r.Value)
	}
	l.open.records++
	l.open.wrote = logicalClock.Load()
}

// checksum covers the start of a field. The copy keeps the application's bytes off the heap.
func checksum(field []byte) uint32 {
	return crc32.ChecksumIEEE(slices.Clone(field[:min(len(field), 4096)]))
}

// noteEnd ends the open transaction.
func (l *ledger) noteEnd(committed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ended := l.open
	l.open, ended.ended = output{}, logicalClock.Add(1)
	if committed {
		if ended.records > 0 {
			l.committed = ended
		}
		return
	}
	if ended.records == 0 { // the work may have failed before its first record
		ended.began, ended.wrote = ended.ended, ended.ended
	}
	if len(l.aborted) == ledgerAbortsMax {
		l.forgotten = l.aborted[0].wrote
		l.aborted = slices.Delete(l.aborted, 0, 1)
	}
	l.aborted = append(l.aborted, ended)
}

// pendingInput is what a consumer has polled since its last transaction ended.
type pendingInput struct {
	first  tick // when Poll first returned records
	second tick // when Poll was called after that
	last   tick // when Poll was last called or returned records
	links  []transactionLink
}

// transactionLink says since when a consumer has been used with a transactional ID.
type transactionLink struct {
	key   transactionKey
	since tick
}

func (in *pendingInput) notePoll(returnsRecords bool) {
	in.last = logicalClock.Add(1)
	switch {
	case in.first == 0 && returnsRecords:
		in.first = in.last
	case in.first != 0 && in.second == 0:
		in.second = in.last
	}
}

func (in *pendingInput) clear() { in.first, in.second = 0, 0 }

// linkedSince returns 0 if the consumer has not been used with that ID.
func (in *pendingInput) linkedSince(key transactionKey) tick {
	for _, l := range in.links {
		if l.key == key {
			return l.since
		}
	}
	return 0
}

func (in *pendingInput) link(l *ledger) {
	if in.linkedSince(l.key) == 0 {
		in.links = append(in.links[max(len(in.links)+1-linksMax, 0):], transactionLink{l.key, logicalClock.Add(1)})
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hasConsumers = true
}

// check returns an error unless the input may be committed. own is the ledger of the committing producer, or nil for a
// commit outside a transaction.
func (s *ledgerSet) check(in *pendingInput, own *ledger) error {
	if in.first == 0 || len(in.links) == 0 {
		return nil
	}
	a := audit{input: in, own: own}
	if own != nil {
		own.mu.Lock()
		a.output = own.open
		own.mu.Unlock()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.forgotten >= in.first || slices.ContainsFunc(s.all, a.blockedBy) {
		return errOutputNotCommitted
	}
	return nil
}

// audit decides on one commit.
type audit struct {
	input  *pendingInput
	own    *ledger
	output output // that is committed together with the input
}

func (a *audit) blockedBy(l *ledger) bool {
	linked := a.input.linkedSince(l.key) != 0
	if !linked && !a.mayHavePredecessor(l.key.cluster) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !linked && l.hasConsumers {
		return false
	}
	lost := func(o output) bool {
		if o.wrote < a.input.first || !linked && o.records == 0 {
			return false
		}
		return !a.repeats(a.output, o) && !(l.committed.began > o.ended && a.repeats(l.committed, o))
	}
	if l.forgotten >= a.input.first || slices.ContainsFunc(l.aborted, lost) {
		return true
	}
	if l == a.own || l.open.wrote < a.input.first {
		return false
	}
	replaced := a.own != nil && (l.key == a.own.key || !linked) && l.open.wrote < a.own.created
	if !l.closed && !replaced { // it may yet be committed or aborted
		return linked
	}
	abandoned := l.open
	abandoned.ended = abandoned.wrote // at the earliest
	return lost(abandoned)
}

// mayHavePredecessor reports whether a producer that the consumer does not know may have written its first output.
func (a *audit) mayHavePredecessor(cluster string) bool {
	if a.own == nil || a.own.key.cluster != cluster || a.input.linkedSince(a.own.key) < a.input.first {
		return false
	}
	return a.output.records == 0 || a.input.second != 0 && a.output.began > a.input.second
}

// repeats reports whether next can stand for the aborted output. Its records may differ, for example in a timestamp.
// But if the aborted transaction spanned polls, the application may hold only the last records, so next must begin alike.
func (a *audit) repeats(next, aborted output) bool {
	if aborted.ended < a.input.last || next.records < aborted.records {
		return false
	}
	return aborted.began > a.input.last || next.head == aborted.head
}
