package replica

import (
	"bytes"
	"os"
	"slices"
	"testing"

	"ringlog/engine"
	"ringlog/record"
)

// txnLog drives a partition whose appends are durable at once.
type txnLog struct {
	*testing.T
	p        *Partition
	batches  []record.Batch
	unstable int64
	view     engine.TransactionView
}

func (l *txnLog) step(kind engine.EventKind, request *engine.Append) (err error) {
	end := int64(len(l.batches))
	for _, e := range l.p.Step(1, &engine.Event{Kind: kind, Append: request, Frontiers: engine.Frontiers{Durable: end, Written: end, Next: end}}, nil) {
		switch e.Kind {
		case engine.EffectAppend:
			request.Batch.SetBaseOffset(end)
			l.batches = append(l.batches, request.Batch)
			err = l.step(engine.EventAdvanced, nil)
		case engine.EffectUnstable:
			l.unstable, l.view = e.Offset, l.p.Transactions()
		case engine.EffectAnswer:
			err = e.Err
		}
	}
	return err
}

// write sends a record of transaction serial (0 is unverified), or its abort marker if sequence is -1.
func (l *txnLog) write(producer int64, sequence, serial int32, want error) {
	l.Helper()
	var b record.Builder
	b.Reset(record.BuilderOptions{Idempotent: true, ProducerID: producer, BaseSequence: sequence, Transactional: true, Control: sequence < 0})
	b.AppendEndTransaction(1, record.ControlAbort, serial)
	batch, err := b.Build()
	if err == nil {
		err = l.step(engine.EventProduce, &engine.Append{Batch: batch, Verified: sequence >= 0 && serial > 0, Serial: serial})
	}
	if err != want {
		l.Fatalf("got %v, want %v", err, want)
	}
}

func (l *txnLog) expect(unstable int64, aborted ...engine.AbortedTxn) {
	l.Helper()
	if got := l.view.Aborted(nil, 0, 1); l.unstable != unstable || !slices.Equal(got, aborted) {
		l.Fatalf("unstable %d, aborted %v; want %d, %v", l.unstable, got, unstable, aborted)
	}
}

func TestTransactionsIgnoreLateMessagesAndAreRebuilt(t *testing.T) {
	l := &txnLog{T: t, p: New(Options{})}
	l.step(engine.EventOpened, nil)
	l.step(engine.EventLead, nil)
	l.write(7, 0, 0, ErrUnverified)
	l.write(7, 1, 1, ErrOutOfOrderSequence)
	l.write(7, 0, 1, nil)
	l.write(8, 0, 1, nil)
	l.write(8, -1, 1, nil)
	l.expect(0)
	l.write(7, -1, 1, nil)
	l.write(7, 1, 1, ErrInvalidTxnState) // overtaken by its marker
	aborted := engine.AbortedTxn{ProducerID: 7, First: 0, Last: 3}
	l.expect(-1, aborted)
	l.write(7, 1, 2, nil)
	l.write(7, -1, 1, nil) // a delayed duplicate
	l.expect(4, aborted)

	fixture, err := os.ReadFile("testdata/snapshot-2-marker-times")
	if err != nil || !bytes.Equal(fixture, l.p.AppendSnapshot(nil)) {
		t.Fatalf("the snapshot differs from the fixture (%v)", err)
	}
	for i := range fixture {
		damaged := bytes.Clone(fixture)
		if damaged[i] ^= 1; l.p.Restore(damaged) == nil {
			t.Errorf("accepted a flipped bit in byte %d", i)
		}
	}
	for _, name := range []string{"snapshot-2", "snapshot-2-marker-times"} {
		l.p, l.unstable = New(Options{}), -1
		fixture, err := os.ReadFile("testdata/" + name)
		if err != nil || l.p.Restore(fixture) != nil || !bytes.Equal(fixture, l.p.AppendSnapshot(nil)) {
			t.Fatalf("%s is not restored unchanged (%v)", name, err)
		}
		l.step(engine.EventOpened, nil)
		l.expect(4, aborted)
	}

	l.p.Restore(nil)
	l.expect(4, aborted) // for readers during the truncation
	l.batches = l.batches[:3]
	for _, batch := range l.batches {
		l.p.Replay(batch)
	}
	l.step(engine.EventTruncated, nil)
	l.expect(0)
}

func TestTransactionDoesNotContinueInAnEmptyLog(t *testing.T) {
	l := &txnLog{T: t, p: New(Options{})}
	l.step(engine.EventOpened, nil)
	l.step(engine.EventLead, nil)
	for range 2 {
		l.write(7, 5, 1, ErrOutOfOrderSequence)
	}
}

func TestStableOffsetAtTheEndOfAnEpoch(t *testing.T) {
	l := &txnLog{T: t, p: New(Options{})}
	l.step(engine.EventOpened, nil)
	elect := func() { l.p.Step(1, &engine.Event{Kind: engine.EventLead, Epoch: l.p.epoch + 1}, nil) }
	expect := func(epochEnd, want int64) {
		t.Helper()
		if got := l.view.StableAt(epochEnd); got != want {
			t.Errorf("the stable offset at %d is %d, want %d", epochEnd, got, want)
		}
	}
	elect()
	l.write(7, 0, 1, nil)
	l.write(7, -1, 1, nil)
	elect() // at 2
	l.write(7, 1, 2, nil)
	l.write(8, 0, 1, nil)
	elect() // at 4
	expect(4, 2)
	l.write(7, -1, 2, nil)
	elect() // at 5
	l.write(8, -1, 1, nil)
	for epochEnd, want := range map[int64]int64{2: 2, 4: 2, 5: 3, 6: 6} {
		expect(epochEnd, want)
	}

	l.p.Restore(l.p.AppendSnapshot(nil))
	l.step(engine.EventTruncated, nil)
	expect(5, 0)
	expect(6, 6)

	for producer := range int64(handoversMax + 1) {
		l.write(10+producer, 0, 1, nil)
		elect()
		l.write(10+producer, -1, 1, nil)
	}
	expect(7, 0)
	expect(9, 8)
}
