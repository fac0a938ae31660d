package client

// Output must not be committed if its input can no longer be. That is so when a consumer is closed, or dropped and
// replaced, while it has pending input: the group reads that input again. Such input is called orphaned. The ledgers
// therefore also trace each consumer that can take part in a transaction, and a commit compares its output with the
// consumers that it does not name. An orphan fails at most one transaction of a producer, so an abort is the remedy.
//
// A rewind also makes Poll return input again. Its output is then stored twice if the first copy was not aborted: if it
// is in the transaction of another producer, was written again from memory, or was committed without the consumer.

import (
	"fmt"
	"slices"
	"sync/atomic"
	"weak"
)

// orphansMax bounds the closed consumers with pending input. A transaction older than a forgotten one cannot commit.
const orphansMax = 1024

var errInputOrphaned = fmt.Errorf("%w: cannot commit output whose consumer may have been closed, replaced or rewound, "+
	"because the input will be read again: call AbortTransaction with the current consumers", ErrTransactionState)

// errOutputRepeated is not ErrTransactionState, because another attempt would store the records twice.
var errOutputRepeated = fmt.Errorf("%w: the transaction repeats records that an earlier CommitTransaction has stored "+
	"without their consumer, which an abort has rewound since: pass the consumer to every commit of its output", ErrInvalidRequest)

// inputTrace is what producers see of a consumer with Group and ManualCommit.
type inputTrace struct {
	cluster, group string
	client         weak.Pointer[Client]
	created        tick

	first, last atomic.Uint64 // as in pendingInput
	started     atomic.Uint64 // when Poll returned records for the first time ever

	// Guarded by ledgerSet.mu.
	closed  tick
	rewound tick // when the last transaction that has rewound it was sealed
	links   []transactionLink
	leftOut *leftOutCommit // nil if there is none
}

// leftOutCommit is the first commit without any consumer since the pending input was polled.
type leftOutCommit struct {
	output
	key     transactionKey
	rewound bool // Poll returns that input again
}

func (t *inputTrace) isPendingAt(at tick) bool {
	first := t.first.Load()
	return first != 0 && first <= at
}

// isLinked REQUIRES ledgers.mu.
func (t *inputTrace) isLinked(key transactionKey) bool {
	return slices.ContainsFunc(t.links, func(link transactionLink) bool { return link.key.matches(key) })
}

// publish copies the pending input to the trace.
func (in *pendingInput) publish() {
	if t := in.trace; t != nil {
		t.first.Store(in.first)
		t.last.Store(in.last)
		t.started.CompareAndSwap(0, in.first)
	}
}

func (in *pendingInput) publishLinks() {
	if t := in.trace; t != nil {
		ledgers.mu.Lock()
		defer ledgers.mu.Unlock()
		t.links = slices.Clone(in.links)
	}
}

func (s *ledgerSet) addInput(c *Client, group string) *inputTrace {
	t := &inputTrace{cluster: c.metadata.current.Load().cluster, group: group, client: weak.Make(c), created: logicalClock.Add(1)}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inputs = append(s.inputs, t)
	return t
}

// closeInput keeps the trace of a closed consumer only if it has pending input.
func (s *Consumer) closeInput() {
	s.state.lock()
	defer s.state.release()
	t := s.input.trace
	if t == nil {
		return
	}
	ledgers.mu.Lock()
	defer ledgers.mu.Unlock()
	t.closed = logicalClock.Add(1)
	ledgers.inputs = slices.DeleteFunc(ledgers.inputs, func(other *inputTrace) bool { return other == t })
	if s.input.first == 0 {
		return
	}
	if len(ledgers.orphans) == orphansMax {
		ledgers.forgottenOrphan = ledgers.orphans[0].closed
		ledgers.orphans = slices.Delete(ledgers.orphans, 0, 1)
	}
	ledgers.orphans = append(ledgers.orphans, t)
}

// noteRewind says that Poll will return the pending input again, because of a transaction that was sealed at that time.
func (s *ledgerSet) noteRewind(in *pendingInput, sealed tick) {
	if in.first == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t := in.trace
	t.rewound = sealed
	if t.leftOut != nil && t.leftOut.wrote >= in.first {
		t.leftOut.rewound = true
	}
}

// noteCommit keeps the output of a commit that names no consumer for those whose input it may stem from.
func (s *ledgerSet) noteCommit(l *ledger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sealed != 0 {
		return
	}
	for _, t := range s.inputs {
		related := t.isLinked(l.key) || len(t.links) == 0 && t.client == l.key.client
		hasEarlier := t.leftOut != nil && (t.leftOut.rewound || t.isPendingAt(t.leftOut.wrote))
		if related && t.isPendingAt(l.open.wrote) && !hasEarlier {
			t.leftOut = &leftOutCommit{output: output{wrote: l.open.wrote, hashes: slices.Clone(l.open.hashes)}, key: l.key}
		}
	}
}

// noteSeparateCommit says that the application commits the input outside transactions, and so accepts duplicates.
func (in *pendingInput) noteSeparateCommit() {
	if t := in.trace; t != nil {
		ledgers.mu.Lock()
		defer ledgers.mu.Unlock()
		t.leftOut = nil
	}
}

// checkOutput returns an error unless the open transaction of l may be committed with only the named consumers.
func (s *ledgerSet) checkOutput(l *ledger, named []*Consumer) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open.records == 0 {
		return nil
	}
	rewound := func(c *Consumer) bool { return l.open.began < c.input.trace.rewound }
	orphaned := func(t *inputTrace) bool { return l.holdsOrphanedOutput(t, named) }
	switch {
	case slices.ContainsFunc(named, rewound), l.repeatsRewoundOutput(named):
		return errInputOrphaned
	case l.open.began < s.forgottenOrphan, slices.ContainsFunc(s.orphans, orphaned), slices.ContainsFunc(s.inputs, orphaned):
		return errInputOrphaned
	}
	return s.checkLeftOut(l, named)
}

// checkLeftOut compares the first output after a rewind with the commit that has left the consumer out. It does so once,
// so that a program can accept the duplicates. REQUIRES: s.mu and l.mu.
func (s *ledgerSet) checkLeftOut(l *ledger, named []*Consumer) (err error) {
	for _, t := range s.inputs {
		earlier := t.leftOut
		if earlier == nil || !earlier.rewound {
			continue
		}
		if isNamed(t, named) || len(named) == 0 && earlier.key.matches(l.key) {
			t.leftOut = nil
			if l.open.overlaps(&earlier.output) {
				err = errOutputRepeated
			}
		}
	}
	return err
}

func isNamed(t *inputTrace, named []*Consumer) bool {
	return slices.ContainsFunc(named, func(s *Consumer) bool { return s.input.trace == t })
}

// repeatsRewoundOutput reports whether the application has written aborted output again from memory, although the abort
// has rewound its input and Poll had not returned that yet. REQUIRES: l.mu.
func (l *ledger) repeatsRewoundOutput(named []*Consumer) bool {
	if len(l.aborted) == 0 || len(named) == 0 {
		return false
	}
	last, beforePoll := &l.aborted[len(l.aborted)-1], l.open
	for _, s := range named {
		switch first := s.input.trace.first.Load(); {
		case first == 0:
		case first <= l.open.refilled:
			return false
		default: // the later records may stem from that Poll
			beforePoll.hashes = beforePoll.hashes[:min(len(beforePoll.hashes), last.records)]
		}
	}
	return last.derived && last.ended == l.lastEnd && beforePoll.contains(&last.output)
}

// holdsOrphanedOutput reports whether the input of t is orphaned and may have output in the open transaction.
// REQUIRES: ledgers.mu and l.mu.
func (l *ledger) holdsOrphanedOutput(t *inputTrace, named []*Consumer) bool {
	if !t.isPendingAt(l.open.wrote) || isNamed(t, named) {
		return false
	}
	began := l.open.began
	replaced, explained := false, false
	for _, s := range named {
		n := s.input.trace
		first := n.first.Load()
		explained = explained || first != 0 && first < began
		switch started := n.started.Load(); {
		case n.cluster != t.cluster && n.client != t.client || n.group != t.group:
		case t.closed == 0: // dropped, unless it has polled since
			replaced = replaced || max(began, t.last.Load()) < n.created
		default:
			replaced = replaced || l.lastEnd < t.closed && (started == 0 || began < started)
		}
	}
	switch {
	case replaced:
		return true
	case t.closed < began: // or it is still open
		return false
	case len(t.links) > 0:
		return t.isLinked(l.key)
	}
	return !l.hasCommitted && !explained && t.client == l.key.client // the first transaction of both
}
