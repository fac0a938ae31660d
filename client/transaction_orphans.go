package client

// Output must not be committed if its input can no longer be. That is so when a consumer is closed, or dropped and
// replaced, while it has pending input: the group reads that input again. Such input is called orphaned. The ledgers
// therefore also trace each consumer that can take part in a transaction, and a commit compares its output with the
// consumers that it does not name. An orphan fails at most one transaction of a producer, so an abort is the remedy.
//
// Input is also orphaned when the abort of one producer rewinds it while its output is in the transaction of another.
// Only the abort of an empty transaction counts, or the producers of a pool would fail each other for ever.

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

// inputTrace is what producers see of a consumer with Group and ManualCommit.
type inputTrace struct {
	cluster, group string
	client         weak.Pointer[Client]
	created        tick

	first, last atomic.Uint64 // as in pendingInput
	started     atomic.Uint64 // when Poll returned records for the first time ever

	// Guarded by ledgerSet.mu.
	closed tick
	links  []transactionLink // set with closed
}

// publish copies the pending input to the trace.
func (in *pendingInput) publish() {
	if t := in.trace; t != nil {
		t.first.Store(in.first)
		t.last.Store(in.last)
		t.started.CompareAndSwap(0, in.first)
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
	t.closed, t.links = logicalClock.Add(1), slices.Clone(s.input.links)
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

// noteRewind marks the open transactions that may hold output for input which Poll will return again.
func (s *ledgerSet) noteRewind(in *pendingInput) {
	if in.first == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.all {
		if in.linkTo(l.key) != nil {
			l.mu.Lock()
			l.open.orphaned = l.open.orphaned || l.open.wrote >= in.first
			l.mu.Unlock()
		}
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
	orphaned := func(t *inputTrace) bool { return l.holdsOrphanedOutput(t, named) }
	if l.open.orphaned || l.repeatsRewoundOutput(named) || l.open.began < s.forgottenOrphan || slices.ContainsFunc(s.orphans, orphaned) || slices.ContainsFunc(s.inputs, orphaned) {
		return errInputOrphaned
	}
	return nil
}

func (l *ledger) noteRewind() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open.rewinds = true
}

// repeatsRewoundOutput reports whether the application has written aborted output again from memory, although the abort
// has rewound its input and Poll has not returned that yet. REQUIRES: l.mu.
func (l *ledger) repeatsRewoundOutput(named []*Consumer) bool {
	hasInput := func(s *Consumer) bool { return s.input.trace.first.Load() != 0 }
	if len(l.aborted) == 0 || len(named) == 0 || slices.ContainsFunc(named, hasInput) {
		return false
	}
	last := &l.aborted[len(l.aborted)-1]
	return last.rewinds && last.records > 0 && last.ended == l.lastEnd && l.open.contains(&last.output)
}

// holdsOrphanedOutput reports whether the input of t is orphaned and may have output in the open transaction.
// REQUIRES: ledgers.mu and l.mu.
func (l *ledger) holdsOrphanedOutput(t *inputTrace, named []*Consumer) bool {
	if first := t.first.Load(); first == 0 || l.open.wrote < first {
		return false
	}
	began := l.open.began
	replaced, explained := false, false
	for _, s := range named {
		n := s.input.trace
		if n == t {
			return false
		}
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
		return slices.ContainsFunc(t.links, func(link transactionLink) bool { return link.key.matches(l.key) })
	}
	return !l.hasCommitted && !explained && t.client == l.key.client // the first transaction of both
}
