package client

// A consumer's input must not be committed if its output was aborted. The call that aborts need not name the consumer,
// and there may be no such call, as when a fenced producer is dropped. So nothing relies on a consumer being told.
// Instead, every transactional producer keeps a ledger of the output that it has not committed, and every commit of
// offsets compares the consumer's pending input with the ledgers. Those belong to the process, because a program may
// replace a producer together with its Client before the consumer has met either. A logical clock orders the events.
// transaction_audit.go makes that comparison.

import (
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"weak"
)

const (
	// Beyond these two limits the oldest entry is forgotten, and input that is even older can no longer be committed.
	ledgerAbortsMax  = 64
	closedLedgersMax = 1024
	// linksMax is how many transactional IDs a consumer remembers.
	linksMax = 64
	// outputHashesMax is how many records of a transaction are hashed. The others are only counted.
	outputHashesMax = 1024
	// ledgerHashesMax bounds the hashes of a ledger's aborts. Older ones lose theirs, and can then only be rewound.
	ledgerHashesMax = 8 * outputHashesMax
)

// tick is a time of the logical clock. Zero means never.
type tick = uint64

var (
	logicalClock atomic.Uint64
	outputSeed   = maphash.MakeSeed()
)

// ledgers are those of all open transactional producers, and of the closed ones that have lost output.
var ledgers ledgerSet

type ledgerSet struct {
	mu        sync.Mutex // is taken before that of a ledger
	all       []*ledger
	closed    []*ledger // oldest first
	forgotten tick      // the last write of a ledger that was dropped

	inputs          []*inputTrace // of open consumers
	orphans         []*inputTrace // of closed consumers with pending input, oldest first
	forgottenOrphan tick          // when the last one that was dropped had been closed
}

// output summarizes the records of one transaction.
type output struct {
	began, wrote tick // of the first and the last record
	ended        tick
	records      int
	topic        uint64   // hash of the first record's topic
	hashes       []uint32 // of the first records

	rewinds  []*inputTrace // the consumers with pending input that its abort names
	derived  bool          // it has records that are newer than that input
	blocked  bool          // an audit has failed its commit
	refilled tick          // when it had as many records as the aborted transaction before it
}

// contains reports whether o has all records of other, in any order.
func (o *output) contains(other *output) bool {
	if o.records < other.records || len(other.hashes) < min(other.records, outputHashesMax) {
		return false
	}
	unmatched := make(map[uint32]int, len(o.hashes))
	for _, hash := range o.hashes {
		unmatched[hash]++
	}
	for _, hash := range other.hashes {
		if unmatched[hash] == 0 {
			return false
		}
		unmatched[hash]--
	}
	return true
}

// overlaps reports whether o has any record of other.
func (o *output) overlaps(other *output) bool {
	return slices.ContainsFunc(o.hashes, func(hash uint32) bool { return slices.Contains(other.hashes, hash) })
}

// abortedOutput is output that is lost unless it is repeated.
type abortedOutput struct {
	output
	tooLate  bool // it was rejected while a transaction ended
	settled  bool // its producer has committed records since
	repeated bool // the first of those commits had the same records
}

// transactionKey identifies a transactional ID. Its client stands for the cluster if that is replaced by an empty one.
type transactionKey struct {
	cluster, id string
	client      weak.Pointer[Client]
}

func (k transactionKey) matches(other transactionKey) bool {
	return k.id == other.id && (k.cluster == other.cluster || k.client == other.client)
}

// ledger is the history of one transactional producer.
type ledger struct {
	key     transactionKey
	created tick

	mu        sync.Mutex
	open      output
	aborted   []abortedOutput
	forgotten tick // the last write of an entry that was dropped from aborted
	claimed   tick // when the producer was last passed a consumer
	sealed    tick // when a commit that names consumers began to end the open transaction
	closed    bool

	lastEnd      tick // of the previous transaction, or when the producer was created
	hasCommitted bool
}

func (s *ledgerSet) add(c *Client, id string) *ledger {
	l := &ledger{key: transactionKey{c.metadata.current.Load().cluster, id, weak.Make(c)}, created: logicalClock.Add(1)}
	l.lastEnd = l.created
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
	s.keepIfLost(l)
}

// restore brings back the ledger of a closed producer that has rejected a record since.
func (s *ledgerSet) restore(l *ledger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.all, l) {
		s.all = append(s.all, l)
		s.keepIfLost(l)
	}
}

// keepIfLost REQUIRES s.mu.
func (s *ledgerSet) keepIfLost(l *ledger) {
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

// noteRecord adds a record to the open transaction. One that was rejected counts too, because its input has no output.
func (l *ledger) noteRecord(r *Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open.add(r)
	if n := len(l.aborted); n > 0 && l.open.records == l.aborted[n-1].records {
		l.open.refilled = l.open.wrote
	}
}

func (o *output) add(r *Record) {
	if o.records == 0 {
		o.began, o.topic = logicalClock.Add(1), maphash.String(outputSeed, r.Topic)
	}
	if o.records < outputHashesMax {
		hash := maphash.String(outputSeed, r.Topic)
		hash = hash*31 + maphash.Bytes(outputSeed, r.Key)
		hash = hash*31 + maphash.Bytes(outputSeed, r.Value)
		o.hashes = append(o.hashes, uint32(hash))
	}
	o.records++
	o.wrote = logicalClock.Load()
}

// noteTooLate counts a record as aborted that was rejected because its producer is ending a transaction. It belongs to
// none, so that transaction may still commit, as when an earlier commit has timed out.
func (l *ledger) noteTooLate(r *Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.aborted); n == 0 || !l.aborted[n-1].tooLate || l.aborted[n-1].ended < l.lastEnd {
		l.addAborted(abortedOutput{tooLate: true})
	}
	o := &l.aborted[len(l.aborted)-1]
	o.add(r)
	o.ended = logicalClock.Add(1)
}

// noteSealed says that the open transaction is being committed together with its consumers.
func (l *ledger) noteSealed() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sealed = logicalClock.Add(1)
}

// noteBlocked says that the open transaction cannot be committed, because the input of a consumer cannot.
func (l *ledger) noteBlocked() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open.blocked = true
}

// noteRewinding says that an abort of the open transaction names a consumer with pending input.
func (l *ledger) noteRewinding(t *inputTrace) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(l.open.rewinds, t) {
		l.open.rewinds = append(l.open.rewinds, t)
	}
	l.open.derived = l.open.derived || t.isPendingAt(l.open.wrote)
}

// noteEnd ends the open transaction.
func (l *ledger) noteEnd(committed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ended := l.open
	l.open, l.sealed = output{hashes: ended.hashes[:0]}, 0
	l.lastEnd = logicalClock.Add(1)
	if committed {
		l.hasCommitted = true
		if n := len(l.aborted); n > 0 && !l.aborted[n-1].settled && ended.records > 0 {
			l.noteRepeats(&ended)
		}
		return
	}
	ended.ended, ended.hashes = l.lastEnd, slices.Clone(ended.hashes)
	if ended.records == 0 { // the work may have failed before its first record
		ended.began, ended.wrote = ended.ended, ended.ended
	}
	l.addAborted(abortedOutput{output: ended})
}

// addAborted REQUIRES l.mu.
func (l *ledger) addAborted(aborted abortedOutput) {
	if len(l.aborted) == ledgerAbortsMax {
		l.forgotten = l.aborted[0].wrote
		l.aborted = slices.Delete(l.aborted, 0, 1)
	}
	l.aborted = append(l.aborted, aborted)
	hashes := 0
	for i, o := range slices.Backward(l.aborted) {
		hashes += len(o.hashes)
		if hashes > ledgerHashesMax {
			l.aborted[i].hashes = nil
		}
	}
}

// noteRepeats compares the first commit after some aborts with them. REQUIRES: l.mu.
func (l *ledger) noteRepeats(committed *output) {
	for i := range l.aborted {
		if o := &l.aborted[i]; !o.settled {
			o.settled, o.repeated = true, committed.contains(&o.output)
		}
	}
}

// pendingInput is what a consumer has polled since its last transaction ended.
type pendingInput struct {
	first  tick // when Poll first returned records
	second tick // when Poll was called after that
	last   tick // when Poll was last called or returned records
	links  []transactionLink
	client weak.Pointer[Client] // set with the first link
	trace  *inputTrace          // nil without ManualCommit; never changes
}

// transactionLink says when a consumer was first and last used with a transactional ID.
type transactionLink struct {
	key          transactionKey
	since, until tick
}

func (in *pendingInput) notePoll(returnsRecords bool) {
	in.last = logicalClock.Add(1)
	switch {
	case in.first == 0 && returnsRecords:
		in.first = in.last
	case in.first != 0 && in.second == 0:
		in.second = in.last
	}
	in.publish()
}

func (in *pendingInput) clear() {
	in.first, in.second = 0, 0
	in.publish()
}

// linkTo returns nil if the consumer has not been used with that ID.
func (in *pendingInput) linkTo(key transactionKey) *transactionLink {
	if i := slices.IndexFunc(in.links, func(l transactionLink) bool { return l.key.matches(key) }); i >= 0 {
		return &in.links[i]
	}
	return nil
}

// link notes that a consumer of c was passed to the producer of l.
func (in *pendingInput) link(c *Client, l *ledger) {
	now := logicalClock.Add(1)
	if link := in.linkTo(l.key); link != nil {
		link.until = now
	} else {
		in.client = weak.Make(c)
		in.links = append(in.links[max(len(in.links)+1-linksMax, 0):], transactionLink{l.key, now, now})
		in.publishLinks()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.claimed = now
}
