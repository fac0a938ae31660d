package replica

import (
	"errors"
	"slices"
	"testing"

	"ringlog/engine"
	"ringlog/internal/base/limits"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

// data is a transactional batch of the transaction with that serial number, or an unverified one if serial is 0.
func data(producer int64, epoch int16, sequence, serial int32) engine.Append {
	var b record.Builder
	b.Reset(record.BuilderOptions{Idempotent: true, ProducerID: producer, ProducerEpoch: epoch, BaseSequence: sequence, Transactional: true})
	b.Append(1, nil, nil)
	batch, _ := b.Build()
	return engine.Append{Batch: batch, Verified: serial != 0, Serial: serial}
}

func endMarker(producer int64, epoch int16, serial int32, commit bool) engine.Append {
	var b record.Builder
	b.Reset(record.BuilderOptions{Idempotent: true, ProducerID: producer, ProducerEpoch: epoch, BaseSequence: -1, Transactional: true, Control: true})
	if commit {
		b.AppendEndTransaction(1, record.ControlCommit, serial)
	} else {
		b.AppendEndTransaction(1, record.ControlAbort, serial)
	}
	batch, _ := b.Build()
	return engine.Append{Batch: batch}
}

func abort(producer int64, epoch int16, serial int32) engine.Append {
	return endMarker(producer, epoch, serial, false)
}

func forced(a engine.Append) engine.Append {
	a.Verified = true
	return a
}

func ifIdleSince(offset int64, a engine.Append) engine.Append {
	a.IdleSince = offset
	return forced(a)
}

// write appends and commits batches.
func (l *replicatedLog) write(batches ...engine.Append) {
	l.Helper()
	for _, batch := range batches {
		end := l.frontiers.Next
		a := l.produce(batch)
		l.commit()
		if l.expect(nil, a); l.frontiers.Next != end+1 {
			l.Fatalf("nothing was appended at offset %d", end)
		}
	}
}

// restart replaces the replica by one restored from its snapshot.
func (l *replicatedLog) restart() {
	l.Helper()
	snapshot := l.p.AppendSnapshot(nil)
	l.p, l.unstable = New(Options{}), -1
	if err := l.p.Restore(snapshot); err != nil {
		l.Fatal(err)
	}
	l.step(engine.Event{Kind: engine.EventOpened, Role: &engine.Role{Kind: engine.RoleFollower}})
	l.assume(l.role)
}

func (l *replicatedLog) expectUnstable(want int64) {
	l.Helper()
	if l.unstable != want {
		l.Fatalf("the first unstable offset is %d, want %d", l.unstable, want)
	}
}

func (l *replicatedLog) expectAborted(from, to int64, want ...engine.AbortedTxn) {
	l.Helper()
	if got := l.p.Transactions().Aborted(nil, from, to); !slices.Equal(got, want) {
		l.Fatalf("aborted between %d and %d: %v, want %v", from, to, got, want)
	}
}

func TestBatchesAndMarkersMustMatchTheProducersTransaction(t *testing.T) {
	ignored := errors.New("succeeded without being appended")
	ended := []engine.Append{data(7, 2, 0, 5), abort(7, 2, 5)}
	fenced := []engine.Append{data(7, 2, 0, 5), abort(7, 3, 5)}
	open := []engine.Append{data(7, 2, 0, 5)}
	reopened := []engine.Append{data(7, 2, 0, 5), abort(7, 2, 5), data(7, 2, 1, 6)}
	for name, c := range map[string]struct {
		before []engine.Append
		next   engine.Append
		want   error
	}{
		"batch of the open transaction":        {reopened, data(7, 2, 2, 0), nil},
		"batch of the next transaction":        {ended, data(7, 2, 1, 6), nil},
		"batch of a new epoch and lower count": {ended, data(7, 3, 0, 1), nil},
		"batch after the count wraps":          {[]engine.Append{abort(7, 2, 1<<31-1)}, data(7, 2, 0, -1<<31), nil},
		"first batch with a wrapped count":     {nil, data(7, 0, 0, -5), nil},
		"unverified batch":                     {ended, data(7, 2, 1, 0), ErrUnverified},
		"batch of the ended transaction":       {ended, data(7, 2, 1, 5), ErrInvalidTxnState},
		"batch of a fenced epoch":              {fenced, data(7, 2, 1, 6), ErrInvalidProducerEpoch},
		"plain batch of a fenced epoch":        {fenced, engine.Append{Batch: from(7, 2, 1, 1).at(0)}, ErrInvalidProducerEpoch},
		"batch of an older epoch while open":   {open, data(7, 1, 0, 4), ErrInvalidProducerEpoch},
		"batch of a newer epoch while open":    {open, data(7, 3, 0, 6), ErrInvalidTxnState},
		"unverified batch of a newer epoch":    {open, data(7, 3, 0, 0), ErrUnverified},
		"plain batch while open":               {open, engine.Append{Batch: from(7, 2, 1, 1).at(0)}, ErrInvalidTxnState},

		"marker of the open transaction":      {reopened, abort(7, 2, 6), nil},
		"marker with a wrapped count":         {[]engine.Append{data(7, 0, 0, -5)}, abort(7, 0, -5), nil},
		"abort of an idle producer":           {reopened, ifIdleSince(3, abort(7, 2, 5)), nil},
		"abort of one that has written since": {reopened, ifIdleSince(2, abort(7, 2, 5)), ErrInvalidTxnState},
		"repeated marker":                     {reopened, abort(7, 2, 5), ignored},
		"marker of an older epoch":            {fenced, abort(7, 2, 9), ignored},
		"marker of an older epoch while open": {open, abort(7, 1, 9), ignored},

		"forced marker":                         {reopened, forced(abort(7, 2, 5)), nil},
		"forced first marker":                   {open, forced(abort(7, 2, 1)), nil},
		"forced marker without a transaction":   {nil, forced(abort(7, 0, 0)), ignored},
		"forced marker of another epoch":        {open, forced(abort(7, 3, 0)), ignored},
		"forced marker of an older transaction": {reopened, forced(abort(7, 2, 4)), ignored},
	} {
		t.Run(name, func(t *testing.T) {
			for _, restart := range []bool{false, true} {
				l := newReplicatedLog(t, Options{})
				if l.write(c.before...); restart {
					l.restart()
				}
				a := l.produce(c.next)
				l.commit()
				got, appended := l.outcomes[a], l.frontiers.Next > int64(len(c.before))
				if got == nil && !appended {
					got = ignored
				}
				if got != c.want || got != nil && appended {
					t.Errorf("restarted %t: %v (appended %t), want %v", restart, got, appended, c.want)
				}
			}
		})
	}
}

func TestTransactionIsUnstableUntilItsMarkerIsCommitted(t *testing.T) {
	l := newReplicatedLog(t, Options{})
	l.write(data(7, 0, 0, 1), data(8, 0, 0, 1), data(7, 0, 1, 0), data(9, 0, 0, 1))
	l.expectUnstable(0)
	first, repeated := l.produce(abort(7, 0, 1)), l.produce(abort(7, 0, 1))
	l.produce(endMarker(9, 0, 1, true))
	l.fsync()
	l.expect(errWaiting, first, repeated)
	l.expectUnstable(0)
	l.restart()
	l.expectUnstable(0)
	l.replicate(5)
	l.expectUnstable(1)
	l.write(endMarker(8, 0, 1, true))
	l.expectUnstable(-1)
	l.expectAborted(0, 7, engine.AbortedTxn{ProducerID: 7, First: 0, Last: 4})
}

func TestAbortedIndexCoversEveryReadableOffset(t *testing.T) {
	l := newReplicatedLog(t, Options{})
	l.write(data(7, 0, 0, 1), data(8, 0, 0, 1), abort(8, 0, 1), abort(9, 0, 1), abort(7, 1, 1))
	long, short := engine.AbortedTxn{ProducerID: 7, First: 0, Last: 4}, engine.AbortedTxn{ProducerID: 8, First: 1, Last: 2}
	l.restart()
	l.expectAborted(0, 1, long)
	for start, want := range [][]engine.AbortedTxn{{short, long}, {short, long}, {short, long}, {long}, {long}, nil} {
		l.frontiers.Start = int64(start)
		l.step(engine.Event{Kind: engine.EventStartAdvanced})
		l.expectAborted(0, 5, want...)
	}
}

func TestReadersKeepTheStableOffsetDuringARebuild(t *testing.T) {
	l := newReplicatedLog(t, Options{})
	l.write(data(7, 0, 0, 1))
	if err := l.p.Restore(nil); err != nil {
		t.Fatal(err)
	}
	l.fsync()
	l.expectUnstable(0)
	l.frontiers = engine.Frontiers{}
	l.step(engine.Event{Kind: engine.EventTruncated})
	l.expectUnstable(-1)
}

func TestOpenTransactionsOutliveTheProducerLimit(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.OpenTransactions, 1)
	l := newReplicatedLog(t, Options{ProducersMax: 2})
	l.write(abort(7, 1, 1), data(7, 1, 0, 2), data(8, 0, 0, 1))
	l.expect(ErrUnverified, l.produce(data(9, 0, 0, 1)))
	for producer := range int64(6) {
		l.write(abort(10+producer, 1, 1), engine.Append{Batch: from(20+producer, 0, 0, 1).at(0)})
	}
	l.expect(nil, l.produce(abort(7, 1, 1))) // a delayed duplicate
	l.expect(ErrInvalidProducerEpoch, l.produce(data(7, 0, 0, 9)), l.produce(data(15, 0, 0, 9)))
	l.expectUnstable(1)
	if view := l.p.Transactions(); !view.InTransaction(7, 1) || view.InTransaction(7, 2) || len(l.p.txns.markers) > 4 {
		t.Errorf("open transactions %v, markers %v", l.p.txns.open, l.p.txns.markers)
	}
	producers, err := ReadProducers(l.p.AppendSnapshot(nil))
	if err != nil || !slices.ContainsFunc(producers, func(s ProducerState) bool { return s.ID == 7 && s.InTransaction && s.TransactionStart == 1 }) {
		t.Errorf("producers %+v, %v", producers, err)
	}
}

func TestFencedProducerIsDescribedWithTheMarkersEpoch(t *testing.T) {
	l := newReplicatedLog(t, Options{})
	l.write(data(7, 0, 0, 1), abort(7, 1, 1), data(8, 0, 0, 1))
	producers, err := ReadProducers(l.p.AppendSnapshot(nil))
	if err != nil || len(producers) != 2 || !slices.ContainsFunc(producers, func(s ProducerState) bool { return s.ID == 7 && s.Epoch == 1 }) {
		t.Errorf("producers %+v, %v", producers, err)
	}
}
