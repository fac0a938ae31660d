package client

// An audit compares the pending input of a consumer with the ledgers before its offsets are committed.
//
// Output that was written since the input was polled, and not committed, blocks the commit. The exception is output
// whose records have all been produced again before the consumer polled again. If another producer's transaction is
// still open, CommitTransaction first waits for it.
//
// The client cannot see which output stems from which input, so it has to choose the output that counts:
//
//   - That of each transactional ID that the consumer has been passed to, in any Client, unless it has served another
//     consumer, as in a pool of producers.
//   - When the consumer commits with an ID for the first time, that of a possible predecessor: a producer that has not
//     been passed a consumer since it wrote, and from which the committing producer may have taken over.

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ringlog/internal/base/pacing"
)

const (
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
		if err == nil {
			return nil
		}
		if err != errOutputOpen || waited >= min(otherTransactionWait, s.client.config.RetryTimeout) {
			own.noteBlocked()
			return err
		}
		s.unlocked(func() { pacing.Sleep(ctx, delay) })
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
	if link == nil && !a.isFirstWithID() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	counts := func(o *output) bool {
		return o.wrote >= a.input.first && o.began < a.began && (link != nil || a.mayBePredecessor(l, o))
	}
	if counts(&output{wrote: l.forgotten, records: 1}) {
		return errOutputAborted
	}
	for i := range l.aborted {
		if o := &l.aborted[i]; counts(&o.output) && !a.servedOthers(l, &o.output) && !a.isRepeated(&o.output, o.ended, o.repeated) {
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
	case link == nil || a.isElsewhere(l, &l.open) && a.isTakenByOther(l):
		return nil
	case a.own != nil && l.sealed > a.began && link.until < l.open.began:
		return nil // its commit, with other consumers, began later and may be waiting for this one
	}
	return errOutputOpen
}

// isFirstWithID reports whether the consumer is committed with a transactional ID that is newer to it than its input.
func (a *audit) isFirstWithID() bool {
	if a.own == nil {
		return false
	}
	link := a.input.linkTo(a.own.key)
	return link == nil || link.since >= a.input.first
}

// missesFirstPoll reports whether the committing producer has written nothing for the first pending records.
func (a *audit) missesFirstPoll() bool {
	return a.output.records == 0 || a.input.second != 0 && a.output.began > a.input.second
}

// mayBePredecessor reports whether o, of a producer that the consumer does not know, may be output for its input.
// REQUIRES: l.mu.
func (a *audit) mayBePredecessor(l *ledger, o *output) bool {
	if o.records == 0 || l.claimed > o.wrote {
		return false
	}
	sameTopic := a.output.records > 0 && o.topic == a.output.topic && l.key.cluster == a.own.key.cluster
	if a.own.created > o.wrote { // as a replacement is
		return (sameTopic || a.sharesClient(l)) && (l.closed || a.missesFirstPoll())
	}
	worksAlone := l.hasCommitted && l.claimed == 0
	return !worksAlone && a.missesFirstPoll() && (sameTopic || a.output.records == 0 && a.sharesClient(l))
}

// isElsewhere reports whether the committing producer is another one than that of l, and cannot have taken over from it
// after o: it existed by then, and has written since the first Poll.
func (a *audit) isElsewhere(l *ledger, o *output) bool {
	return a.own != nil && !l.key.matches(a.own.key) && a.own.created <= o.wrote && !a.missesFirstPoll()
}

// servedOthers reports whether the abort of o has rewound other consumers, whose output it then was. REQUIRES: l.mu.
func (a *audit) servedOthers(l *ledger, o *output) bool {
	if len(o.rewinds) == 0 || slices.Contains(o.rewinds, a.input.trace) {
		return false
	}
	// If the abort after a blocked commit blocked the next one, consumers that take turns would never commit again.
	// A record that came while a transaction ended shows that they do not take turns.
	takeTurns := !slices.ContainsFunc(l.aborted, func(o abortedOutput) bool { return o.tooLate })
	return o.blocked && takeTurns || a.isElsewhere(l, o)
}

// isTakenByOther reports whether another consumer of the pool has input that the open transaction of l may serve.
// REQUIRES: ledgers.mu and l.mu.
func (a *audit) isTakenByOther(l *ledger) bool {
	return slices.ContainsFunc(ledgers.inputs, func(t *inputTrace) bool {
		return t != a.input.trace && t.isPendingAt(l.open.began) && (t.isLinked(l.key) || t.isLinked(a.own.key))
	})
}

func (a *audit) sharesClient(l *ledger) bool {
	return l.key.client == a.input.client || l.key.client == a.own.key.client
}

// isRepeated reports whether lost output is committed after all, earlier or now. After another Poll, equal records may
// stem from other input.
func (a *audit) isRepeated(lost *output, ended tick, earlier bool) bool {
	return ended >= a.input.last && (earlier || a.output.contains(lost))
}
