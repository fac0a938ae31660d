package replica

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"ringlog/engine"
	"ringlog/internal/base/producerbudget"
)

const manyProducers = 20_000

func quietBudget(limit int) *producerbudget.Budget {
	return producerbudget.New(limit, slog.New(slog.DiscardHandler))
}

// floodedLog returns a log with one batch from each of count producers, whose ids equal the offsets.
func floodedLog(t *testing.T, budget *producerbudget.Budget, count int64) *testLog {
	l := newTestLog(t, Options{Budget: budget.Account("orders-0")})
	for id := range count {
		l.produce(from(id, 0, 0, 1))
	}
	l.commit()
	return l
}

func (l *testLog) expectProducers(want int) {
	l.t.Helper()
	if got := len(l.partition.producers.slots); got != want {
		l.t.Fatalf("%d producers, want %d", got, want)
	}
}

func TestRetryAfterManyProducersIsStoredOnce(t *testing.T) {
	budget := quietBudget(1 << 19)
	leader := floodedLog(t, budget, manyProducers)
	leader.expect(leader.produce(from(0, 0, 0, 1)), "answer 20000: 0")
	remembered := slices.Sorted(slices.Values(leader.partition.Freeze().Remembered(leader.now, nil)))
	for name, rebuild := range map[string]func(*testLog){
		"snapshot": func(l *testLog) {
			if err := l.partition.Restore(leader.partition.Freeze().AppendSnapshot(nil)); err != nil {
				t.Fatal(err)
			}
		},
		"follower": func(l *testLog) {
			for _, batch := range leader.batches {
				l.step(engine.Event{Kind: engine.EventCopy, Append: &engine.Append{Batch: batch}})
				l.frontiers.Next++
			}
		},
		"fork that replays a compacted log": func(l *testLog) {
			fork := l.partition.Fork()
			for _, offset := range remembered {
				fork.Replay(leader.batches[offset])
			}
			l.partition.Adopt(fork)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := floodedLog(t, budget, 0)
			rebuild(l)
			l.frontiers = leader.frontiers
			l.step(engine.Event{Kind: engine.EventTruncated})
			l.expect(l.produce(from(0, 0, 0, 1)), "answer 0: 0")
			open := budget.Used()
			if l.step(engine.Event{Kind: engine.EventClosing, Err: engine.ErrClosed}); open != 2*manyProducers || budget.Used() != manyProducers {
				t.Errorf("%d states are charged, and %d after closing", open, budget.Used())
			}
		})
	}
}

func TestLargestPartitionEvicts(t *testing.T) {
	var logged strings.Builder
	budget := producerbudget.New(10_000, slog.New(slog.NewTextHandler(&logged, nil)))
	early, flooded, late := floodedLog(t, budget, 1500), floodedLog(t, budget, 9000), floodedLog(t, budget, 1500)
	flooded.expectProducers(8500)
	for _, l := range []*testLog{early, late, flooded} {
		l.partition.Sweep(l.now)
	}
	early.expectProducers(1500)
	late.expectProducers(1500)
	flooded.expectProducers(7000)
	flooded.expect(flooded.produce(from(2000, 0, 0, 1)), "answer 9000: 2000")
	if budget.Evictions() != 2000 || !strings.Contains(logged.String(), "log=orders-0") {
		t.Errorf("%d evictions, logged %q", budget.Evictions(), logged.String())
	}
}

func TestBudgetHoldsBetweenSweeps(t *testing.T) {
	budget := quietBudget(8000)
	for _, want := range []int{8000, 2000, 1024} {
		floodedLog(t, budget, 9000).expectProducers(want)
	}
}

func TestSweepFreesAnIdlePartitionInSteps(t *testing.T) {
	budget := quietBudget(1 << 19)
	l := floodedLog(t, budget, manyProducers)
	p, later := l.partition, l.now+defaultProducerExpiration.Milliseconds()
	freed := []int{p.Sweep(0), p.Sweep(later - 1), p.Sweep(later), p.Sweep(later)}
	if !slices.Equal(freed, []int{0, 0, forgetStepMax, manyProducers - forgetStepMax}) {
		t.Errorf("freed %v", freed)
	}
	if pages := len(p.producers.table.pages); budget.Used() != 0 || budget.Evictions() != 0 || pages > 1 {
		t.Errorf("%d states, %d evictions, %d pages", budget.Used(), budget.Evictions(), pages)
	}
}

func TestFrozenStateIgnoresLaterChanges(t *testing.T) {
	l := floodedLog(t, quietBudget(manyProducers), manyProducers)
	want, frozen := l.partition.AppendSnapshot(nil), l.partition.Freeze()
	for id := int64(0); id < 2*manyProducers; id += 300 {
		l.produce(from(id, 0, 1, 1))
	}
	l.partition.Missed()
	if !bytes.Equal(frozen.AppendSnapshot(nil), want) {
		t.Error("the frozen state has changed")
	}
}

func TestLargestSnapshotStaysReadable(t *testing.T) {
	p := New(Options{Budget: quietBudget(1 << 30).Account("")})
	if size := p.producers.producersMax * (snapshotProducerBytes + batchesKept*snapshotBatchBytes); size > 144<<20 {
		t.Errorf("a snapshot's producers can take %d bytes", size)
	}
}

func TestExpiredProducersAreNotChargedAtOpen(t *testing.T) {
	old := floodedLog(t, quietBudget(manyProducers), manyProducers)
	for paused, want := range map[bool]int64{false: 0, true: manyProducers} {
		budget, recovered := quietBudget(manyProducers), 0
		p := New(Options{Budget: budget.Account(""), Recovered: func(int64) { recovered++ }})
		if err := p.Restore(old.partition.AppendSnapshot(nil)); err != nil {
			t.Fatal(err)
		}
		p.Step(old.now+defaultProducerExpiration.Milliseconds(), &engine.Event{Kind: engine.EventOpened, ExpiryPaused: paused}, nil)
		if budget.Used() != want || budget.Evictions() != 0 || recovered != manyProducers {
			t.Errorf("paused %t: %d charged, %d evicted, %d recovered", paused, budget.Used(), budget.Evictions(), recovered)
		}
	}
}

func TestBudgetHoldsWhileLogsLoad(t *testing.T) {
	const limit, stored, openProducer = 8000, 6000, 1 << 20
	old := floodedLog(t, quietBudget(manyProducers), 0)
	opening := data(openProducer, 0, 0, 1)
	old.partition.Replay(opening.Batch)
	for id := range int64(stored) {
		old.produce(from(id, 0, 0, 1))
	}
	snapshot := old.partition.AppendSnapshot(nil)
	restore := func(r engine.Replica) {
		if err := r.Restore(snapshot); err != nil {
			t.Fatal(err)
		}
	}
	for name, load := range map[string]func(*Partition){
		"snapshot": func(p *Partition) { restore(p) },
		"fork": func(p *Partition) {
			fork := p.Fork()
			restore(fork)
			p.Adopt(fork)
		},
		"replay": func(p *Partition) {
			p.Replay(opening.Batch)
			for _, batch := range old.batches {
				p.Replay(batch)
			}
		},
	} {
		budget, held := quietBudget(limit), 0
		var partitions []*Partition
		for range 4 {
			recovered := 0
			p := New(Options{Budget: budget.Account(""), Recovered: func(int64) { recovered++ }})
			load(p)
			_, hasNewest := p.producers.slots[stored-1]
			if !hasNewest || !p.txns.InTransaction(openProducer, 0) || recovered != stored+1 {
				t.Errorf("%s: newest producer %t, open transactions %v, %d recovered", name, hasNewest, p.txns.open, recovered)
			}
			held, partitions = held+len(p.producers.slots), append(partitions, p)
		}
		const heldMax = limit + limit/4 + 2*1024 // the last two keep their guaranteed size
		if held > heldMax || budget.Used() != int64(held) || budget.Evictions() != int64(4*(stored+1)-held) {
			t.Errorf("%s: %d states are held, %d charged and %d evicted", name, held, budget.Used(), budget.Evictions())
		}
		for _, p := range partitions {
			if err := p.Restore(nil); err != nil {
				t.Fatal(err)
			}
		}
		if budget.Used() != 0 {
			t.Errorf("%s: %d states stay charged after failed opens", name, budget.Used())
		}
	}
}
