package cuttest

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"ringlog/engine"
)

// user does with one log after another what users do. It belongs to one goroutine.
type user struct {
	number int32
	dice   *rand.Rand
	*run
	ledgers []*ledger // the log that it uses is the last; the others are deleted, or were about to be
	logs    int32     // how many it has had
	epoch   int32     // that it led under last
	log     *engine.Log
	flight  []*request
	counts  *counts
}

// counts is what all users did.
type counts struct{ acknowledged, created, deleted, truncated, raised atomic.Int64 }

func (c *counts) String() string {
	return fmt.Sprintf("%d batches acknowledged, %d logs created and %d deleted, %d truncations, %d starts raised",
		c.acknowledged.Load(), c.created.Load(), c.deleted.Load(), c.truncated.Load(), c.raised.Load())
}

// request is one append group on its way.
type request struct {
	engine.AppendGroup
	batches  []*Batch
	run      *run
	unsure   bool // it was answered after the cut
	answered chan struct{}
}

// Consumed implements engine.AppendOwner.
func (q *request) Consumed(*engine.AppendGroup) {}

// Answered implements engine.AppendOwner.
func (q *request) Answered(*engine.AppendGroup) {
	q.unsure = q.run.cutting.Load()
	close(q.answered)
}

func (r *run) newRequest() *request {
	q := &request{run: r, answered: make(chan struct{})}
	q.Owner = q
	return q
}

// errOver ends a user's work: the power is going.
var errOver = errors.New("cuttest: the power is cut")

const (
	inFlightMax = 4
	// logEndMax is the offset where a log has grown enough and is soon deleted.
	logEndMax = 400
)

// work uses logs until the power is cut.
func (u *user) work() error {
	for acts := 0; !u.cutting.Load(); acts++ {
		if acts == u.aim.acts {
			u.reachAim()
		}
		if err := u.act(); err != nil && !errors.Is(err, errOver) {
			return err
		}
	}
	return u.settle(0)
}

// promised returns errOver if an answer that has just come is no promise, because the power is cut.
func (u *user) promised() error {
	if u.cutting.Load() {
		return errOver
	}
	return nil
}

// act does one thing.
func (u *user) act() error {
	if u.log == nil {
		return u.create()
	}
	l := u.ledgers[len(u.ledgers)-1]
	switch n := u.dice.IntN(40); {
	case l.end > logEndMax && n < 10 || n == 0:
		return u.delete(l)
	case n == 1:
		return u.truncate(l)
	case n == 2:
		return u.raise(l)
	default:
		u.submit()
		return u.settle(inFlightMax)
	}
}

// submit appends a few batches of the log's producer.
func (u *user) submit() {
	l := u.ledgers[len(u.ledgers)-1]
	q := u.newRequest()
	for range 1 + u.dice.IntN(3) {
		b := l.make(time.Now().UnixMilli())
		q.batches = append(q.batches, b)
		q.Appends = append(q.Appends, engine.Append{Log: u.log, Batch: b.Bytes()})
	}
	u.flight = append(u.flight, q)
	u.engine.Append(&q.AppendGroup)
}

// settle hears the oldest answers until no more than some are missing.
func (u *user) settle(missing int) error {
	for len(u.flight) > missing {
		q := u.flight[0]
		u.flight = u.flight[1:]
		if err := u.hear(q); err != nil {
			return err
		}
	}
	return nil
}

// hear waits for the answer of a request and holds it against what is known.
func (u *user) hear(q *request) error {
	l := u.ledgers[len(u.ledgers)-1]
	select {
	case <-q.answered:
	case <-time.After(patience):
		return fmt.Errorf("an append to %s is not answered", l.Label)
	}
	for i := range q.Appends {
		b, err := q.batches[i], q.Appends[i].Err
		if err != nil {
			return fmt.Errorf("append batch %d to %s: %w", b.number, l.Label, err)
		}
		if q.unsure {
			continue
		}
		if err := l.Acknowledge(b, q.Appends[i].BaseOffset); err != nil {
			return err
		}
		u.counts.acknowledged.Add(1)
	}
	if f := u.log.Frontiers(); !u.cutting.Load() {
		l.Observe(f)
	}
	return nil
}

func (u *user) create() error {
	u.logs++
	var id engine.LogID
	binary.BigEndian.PutUint32(id[8:], uint32(u.number))
	binary.BigEndian.PutUint32(id[12:], uint32(u.logs))
	l := newLedger(id, fmt.Sprintf("log-%d-%d", u.number, u.logs))
	l.Relaxed, l.Retains = u.dice.IntN(4) == 0, u.dice.IntN(3) == 0
	l.Created = Asked
	u.ledgers = append(u.ledgers, l)
	ctx, done := context.WithTimeout(context.Background(), patience)
	defer done()
	log, err := u.engine.Create(ctx, spec(l, true))
	if err != nil {
		return err
	}
	u.log = log
	if err := u.promised(); err != nil {
		return err
	}
	l.Created = Done
	u.counts.created.Add(1)
	return u.engine.Lead(ctx, l.ID, u.nextEpoch())
}

func (u *user) delete(l *ledger) error {
	if err := u.settle(0); err != nil {
		return err
	}
	l.Deleted = Asked
	u.log = nil
	ctx, done := context.WithTimeout(context.Background(), patience)
	defer done()
	if err := u.engine.Delete(ctx, l.ID); err != nil {
		return err
	}
	if err := u.promised(); err != nil {
		return err
	}
	l.Deleted = Done
	u.counts.deleted.Add(1)
	return nil
}

func (u *user) truncate(l *ledger) error {
	if err := u.settle(0); err != nil {
		return err
	}
	offset, ok := l.cuttable(u.dice.IntN)
	if !ok {
		return nil
	}
	l.askCut(offset)
	ctx, done := context.WithTimeout(context.Background(), patience)
	defer done()
	err := u.engine.Truncate(ctx, l.ID, offset)
	if errors.Is(err, engine.ErrOffsetOutOfRange) && l.Retains {
		l.gotCut(true) // retention was quicker
		return nil
	}
	if err != nil {
		return err
	}
	if err := u.promised(); err != nil {
		return err
	}
	l.gotCut(false)
	u.counts.truncated.Add(1)
	return nil
}

func (u *user) raise(l *ledger) error {
	if err := u.settle(0); err != nil {
		return err
	}
	f := u.log.Frontiers()
	if f.HighWatermark == f.Start {
		return nil
	}
	to := f.Start + u.dice.Int64N(f.HighWatermark-f.Start) + 1
	l.askStart(to)
	ctx, done := context.WithTimeout(context.Background(), patience)
	defer done()
	if err := u.engine.AdvanceStart(ctx, l.ID, to); err != nil {
		return err
	}
	if err := u.promised(); err != nil {
		return err
	}
	l.gotStart(to)
	u.counts.raised.Add(1)
	return nil
}
