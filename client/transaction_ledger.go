package client

// A consumer's input must not be committed if its output was aborted. The call that aborts need not name the consumer,
// and there may be no such call, as when a fenced producer is dropped. So nothing relies on a consumer being told.
// Instead, every transactional producer keeps a ledger of the output that it has not committed, and every commit of
// offsets compares the consumer's pending input with the ledgers. Those belong to the process, because a program may
// replace a producer together with its Client before the consumer has met either. A logical clock orders the events.
//
// Output that was written since the input was polled, and not committed, blocks the commit. The exception is output
// whose records have all been produced again before the consumer polled again. If another producer's transaction is
// still open, CommitTransaction first waits for it, because in a pool of producers it serves another consumer.
//
// The client cannot see which output stems from which input, so it has to choose the output that counts:
//
//   - That of each transactional ID that the consumer has been passed to, in any Client.
//   - When the consumer commits with an ID for the first time, and that producer wrote nothing for the first pending
//     records, that of a possible predecessor. This is a producer that has not been passed a consumer since it wrote,
//     and that shares a Client with the consumer or the committing producer, or began with the same topic as the latter.

import (
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"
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

	// A commit waits for otherTransactionWait for another producer's transaction, and checks it at intervals that
	// grow to otherTransactionCheck.
	otherTransactionWait  = 5 * time.Second
	otherTransactionCheck = 50 * time.Millisecond
)

var (
	errOutputAborted = fmt.Errorf("%w: cannot commit records whose output may have been aborted: "+
		"pass the consumer to AbortTransaction, or create a new consumer, to read them again", ErrTransactionState)

	errOutputOpen = fmt.Errorf("%w: cannot commit records whose output may be in another open transaction: "+
		"commit that one first, or pass the consumer to AbortTransaction to read them again", ErrTransactionState)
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
	rewinds      bool     // its abort rewinds a consumer
	topic        uint64   // hash of the first record's topic
	hashes       []uint32 // of the first records
	orphaned     bool     // its input may have been rewound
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
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.claimed = now
}

// check returns an error unless the input may be committed outside a transaction.
func (s *ledgerSet) check(in *pendingInput) error {
	return s.audit(&audit{input: in, began: logicalClock.Add(1)})
}

// checkInTransaction returns an error unless the producer of own may commit the consumer's input.
// REQUIRES: s.state, which it releases while it waits.
func (s *Consumer) checkInTransaction(ctx context.Context, own *ledger) error {
	own.mu.Lock()
	a := audit{input: &s.input, own: own, output: own.open, began: own.sealed}
	own.mu.Unlock()
	var waited time.Duration
	for delay := time.Millisecond; ; delay = min(2*delay, otherTransactionCheck) {
		err := ledgers.audit(&a)
		if err != errOutputOpen || waited >= min(otherTransactionWait, s.client.config.RetryTimeout) {
			return err
		}
		s.unlocked(func() { pause(ctx, delay) })
		if ctx.Err() != nil {
			return fmt.Errorf("%w (%w)", err, context.Cause(ctx))
		}
		waited += delay
	}
}

func (s *ledgerSet) audit(a *audit) (result error) {
	if a.input.first == 0 || len(a.input.links) == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.forgotten >= a.input.first {
		return errOutputAborted
	}
	for _, l := range s.all {
		switch err := a.judge(l); err {
		case errOutputAborted:
			return err
		case errOutputOpen:
			result = err
		}
	}
	return result
}

// audit decides on one commit.
type audit struct {
	input  *pendingInput
	own    *ledger // of the committing producer; nil outside a transaction
	output output  // that is committed together with the input
	began  tick    // a transaction that begins later is not waited for, and does not count
}

// judge returns why the output in l blocks the commit, or nil.
func (a *audit) judge(l *ledger) error {
	link := a.input.linkTo(l.key)
	if link == nil && !a.mayHavePredecessor() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	counts := func(o *output) bool {
		return o.wrote >= a.input.first && o.began < a.began && (link != nil || a.mayBePredecessor(l, o))
	}
	if l.forgotten >= a.input.first && (link != nil || a.sharesClient(l) && l.claimed <= l.forgotten) {
		return errOutputAborted
	}
	for i := range l.aborted {
		if o := &l.aborted[i]; counts(&o.output) && !a.isRepeated(&o.output, o.ended, o.repeated) {
			return errOutputAborted
		}
	}
	if l == a.own || !counts(&l.open) {
		return nil
	}
	replaced := a.own != nil && l.open.wrote < a.own.created && (link == nil || l.key.matches(a.own.key))
	switch {
	case (l.closed || replaced) && a.isRepeated(&l.open, l.open.wrote, false):
		return nil
	case l.closed || replaced && link != nil:
		return errOutputAborted
	case replaced: // dropped, or at work for another consumer
		return errOutputOpen
	case link == nil:
		return nil
	case a.own != nil && l.sealed > a.began && link.until < l.open.began:
		return nil // its commit, with other consumers, began later and may be waiting for this one
	}
	return errOutputOpen
}

// mayHavePredecessor reports whether a producer that the consumer does not know may have written its first output.
func (a *audit) mayHavePredecessor() bool {
	if a.own == nil {
		return false
	}
	if link := a.input.linkTo(a.own.key); link != nil && link.since < a.input.first {
		return false
	}
	return a.output.records == 0 || a.input.second != 0 && a.output.began > a.input.second
}

// mayBePredecessor reports whether o, of such a producer, may be that output. REQUIRES: l.mu.
func (a *audit) mayBePredecessor(l *ledger, o *output) bool {
	sameTopic := a.output.records > 0 && o.topic == a.output.topic && l.key.cluster == a.own.key.cluster
	return o.records > 0 && l.claimed <= o.wrote && (sameTopic || a.sharesClient(l))
}

func (a *audit) sharesClient(l *ledger) bool {
	return l.key.client == a.input.client || l.key.client == a.own.key.client
}

// isRepeated reports whether lost output is committed after all, earlier or now. After another Poll, equal records may
// stem from other input.
func (a *audit) isRepeated(lost *output, ended tick, earlier bool) bool {
	return ended >= a.input.last && (earlier || a.output.contains(lost))
}
