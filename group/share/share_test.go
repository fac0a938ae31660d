package share

import (
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
)

// rig is a share-partition on a log of dense batches. Holder 1 fetches, and every change commits at once.
type rig struct {
	testing.TB
	*Partition
	now, end, batchSize, timestamp int64
}

func newRig(t testing.TB, change func(*Settings)) *rig {
	s := Settings{LockMillis: 1000, DeliveryLimit: 5, RecordLocks: 2000, BackoffMaxMillis: DelayMillisMax, DeadLetters: true, Renew: true}
	if change != nil {
		change(&s)
	}
	r := &rig{TB: t, Partition: New(0, -1), now: 1e12, end: 1e8, batchSize: 10}
	r.Configure(r.now, s)
	return r
}

func (r *rig) fetch(request Request) (out []Acquired) {
	r.Tick(r.now)
	r.Commit(r.sequence)
	request.Holder = 1
	for from, more := int64(0), true; more; {
		offset, ok := r.Want(from, r.end)
		if !ok {
			break
		}
		b := Batch{First: offset - offset%r.batchSize, MaxTimestamp: r.timestamp}
		b.Last = b.First + r.batchSize - 1
		out, more = r.Acquire(offset, &b, &request, out)
		from = b.Last + 1
	}
	return out
}

func (r *rig) expect(request Request, want ...Acquired) {
	r.Helper()
	if got := r.fetch(request); !slices.Equal(got, want) {
		r.Fatalf("acquired %v, want %v", got, want)
	}
}

func (r *rig) ack(first, last int64, kind AckType) {
	r.Helper()
	if _, err := r.Acknowledge(1, []Ack{{First: first, Last: last, Type: kind}}); err != nil {
		r.Fatal(err)
	}
}

func TestAcquireModesAndTheLockLimit(t *testing.T) {
	r := newRig(t, func(s *Settings) { s.RecordLocks = 55 })
	r.expect(Request{Records: 3, Exact: true}, Acquired{0, 2, 1})
	r.expect(Request{Records: 3}, Acquired{3, 9, 1})
	r.expect(Request{Records: 35, BatchSize: 15}, Acquired{10, 29, 1}, Acquired{30, 49, 1})
	r.expect(Request{Records: 100, Exact: true}, Acquired{50, 54, 1})
	r.expect(Request{Records: 100})
	r.ack(20, 20, Accept)
	r.expect(Request{Records: 100}, Acquired{55, 59, 1})
}

func TestInvalidAcknowledgementsChangeNothing(t *testing.T) {
	r := newRig(t, func(s *Settings) { s.Renew = false })
	r.fetch(Request{Records: 10})
	for ack, want := range map[Ack]error{
		{First: 5, Last: 4}:                               ErrInvalidAck,
		{First: 1, Last: 2}:                               ErrInvalidAck,
		{First: 5, Last: 5, Type: 6}:                      ErrInvalidAck,
		{First: 5, Last: 5, Type: Accept, DelayMillis: 1}: ErrInvalidAck,
		{First: 5, Last: 5, Type: Release, DelayMillis: DelayMillisMax + 1}: ErrInvalidAck,
		{First: 5, Last: 5, Type: Reject, Reason: strings.Repeat("x", 257)}: ErrInvalidAck,
		{First: 9, Last: 10, Type: Accept}:                                  ErrNotHeld,
		{First: 9, Last: math.MaxInt64, Type: Accept}:                       ErrNotHeld,
		{First: 5, Last: 5, Type: Renew}:                                    ErrRenewDisabled,
	} {
		if _, err := r.Acknowledge(1, []Ack{{First: 0, Last: 1, Type: Accept}, ack}); !errors.Is(err, want) || r.Status(r.now, 0).InFlight != 10 {
			t.Errorf("%+v: error %v, want %v; %+v", ack, err, want, r.Status(r.now, 0))
		}
	}
}

func TestFailingRecordsAreIsolatedAndThenDeadLettered(t *testing.T) {
	r := newRig(t, nil)
	for count := range int16(3) {
		r.expect(Request{Records: 8, Exact: true}, Acquired{0, 7, count + 1})
		r.now += 1000
	}
	r.expect(Request{Records: 8}, Acquired{0, 3, 4})
	r.ReleaseAll(1)
	r.expect(Request{Records: 8}, Acquired{0, 0, 5})
	if r.ack(0, 0, Release); len(r.Letters(9)) != 0 {
		t.Fatal("a letter is offered before its cause is stored")
	}
	r.expect(Request{Records: 8}, Acquired{1, 1, 5})
	if got := r.Letters(9); !slices.Equal(got, []Letter{{Offset: 0, Count: 5, Cause: Exhausted}}) || r.Start() != 0 {
		t.Fatalf("letters %v, start %d", got, r.Start())
	}
	if got, _ := r.Redrive(Redrive{Offsets: []int64{0}}, 0, 1000); got.Handled != 0 {
		t.Fatalf("a record is re-driven before it is finished: %+v", got)
	}
	r.Archived(r.Letters(9))
	if got, _ := r.Redrive(Redrive{Offsets: []int64{0, 1, 500}}, 0, 1000); got.Handled != 3 || got.Revived != 1 {
		t.Fatalf("re-drive: %+v", got)
	}
	r.expect(Request{Records: 8}) // offset 1 is on its last attempt
	r.ack(1, 1, Accept)
	r.expect(Request{Records: 8}, Acquired{0, 0, 1})
}

func TestBackoffDoubles(t *testing.T) {
	r := newRig(t, func(s *Settings) { s.BackoffMillis, s.BackoffMaxMillis, s.DeliveryLimit = 100, 300, 20 })
	r.end, r.batchSize = 1, 1
	for i, pause := range []int64{100, 200, 300, 300} {
		r.expect(Request{Records: 1}, Acquired{0, 0, int16(i + 1)})
		r.ack(0, 0, Release)
		r.now += pause - 1
		r.expect(Request{Records: 1})
		if r.now++; r.NextMillis() > r.now {
			t.Fatalf("no timer for delivery %d", i+2)
		}
	}
	r.expect(Request{Records: 1}, Acquired{0, 0, 5})
	r.ReleaseAll(1)
	r.now += 300
	r.expect(Request{Records: 1}, Acquired{0, 0, 6})
	r.now -= 1e9 // the clock is set back, and the lock must not last that much longer
	r.Tick(r.now)
	r.now += 1000
	r.expect(Request{Records: 1})
	r.now += 300
	r.expect(Request{Records: 1}, Acquired{0, 0, 7})
}

func TestClosedSessionBacksOffFromTheSecondFailure(t *testing.T) {
	r := newRig(t, func(s *Settings) { s.BackoffMillis = 100 })
	r.end, r.batchSize = 1, 1
	r.expect(Request{Records: 1}, Acquired{0, 0, 1})
	r.ReleaseAll(1)
	for i, pause := range []int64{200, 400, 800} {
		r.expect(Request{Records: 1}, Acquired{0, 0, int16(i + 2)})
		r.ReleaseAll(1)
		r.now += pause - 1
		r.expect(Request{Records: 1})
		r.now++
	}
	r.expect(Request{Records: 1}, Acquired{0, 0, 5})
}

func TestJobThatDiesWithoutAResultHasAReason(t *testing.T) {
	const kafkaText = "Offset delivery count exceeded the threshold."
	for _, c := range []struct {
		end             func(*rig)
		reason, message string
	}{
		{func(r *rig) { r.ReleaseAll(1) }, reasonDisconnected, kafkaText},
		{func(r *rig) { r.Tick(r.now + 1000) }, reasonLockExpired, kafkaText},
		{func(r *rig) {
			r.ack(0, 0, Postpone)
			settings := r.settings
			settings.DeliveryLimit = 1
			r.Configure(r.now, settings)
		}, reasonLimitLowered, kafkaText},
		{func(r *rig) {
			r.Acknowledge(1, []Ack{{Type: Renew, Reason: "announced"}})
			r.ReleaseAll(1)
		}, "announced", "announced"},
	} {
		r := newRig(t, func(s *Settings) { s.DeliveryLimit = 2 })
		r.CompleteDeadList()
		r.end, r.batchSize = 1, 1
		r.fetch(Request{Records: 1})
		r.ack(0, 0, Release)
		r.fetch(Request{Records: 1})
		c.end(r)
		keeper{r, map[int64][]byte{}}.failOver()
		if got := r.ListDead(0, 1).Ranges[0].Reason; got != c.reason {
			t.Errorf("the reason is %q, want %q", got, c.reason)
		}
		if got := r.Letters(1)[0].Message(); got != c.message {
			t.Errorf("%s: the letter says %q, want %q", c.reason, got, c.message)
		}
	}
}

func TestDelayHoldsBackRecentBatches(t *testing.T) {
	r := newRig(t, func(s *Settings) { s.DelayMillis = 500 })
	r.timestamp = r.now - 1
	if r.expect(Request{Records: 1}); r.NextMillis() != r.now+499 {
		t.Fatalf("the timer is in %d ms", r.NextMillis()-r.now)
	}
	r.now += 499
	r.expect(Request{Records: 1}, Acquired{0, 9, 1})
	r.timestamp = math.MaxInt64
	if r.expect(Request{Records: 1}); r.NextMillis() <= r.now {
		t.Fatal("the timer has overflowed")
	}
}

func TestRedriveIsBounded(t *testing.T) {
	r := newRig(t, func(s *Settings) { s.RecordLocks = 2 })
	r.fetch(Request{Records: 1})
	r.ack(0, 9, Accept)
	if got, _ := r.Redrive(Redrive{Offsets: []int64{0, 1, 2, 3, 4}}, 1, 1000); got.Handled != 3 || got.Revived != 2 || !slices.Equal(got.Expired, []int64{0}) {
		t.Fatalf("%+v", got)
	}
}

func TestSnapshotOfScatteredRetriesIsSmall(t *testing.T) {
	r := newRig(t, func(s *Settings) { s.BackoffMillis = 60_000 })
	for range 2000 {
		r.now++
		a := r.fetch(Request{Records: 10})[0]
		r.ack(a.First, a.First, Release)
		r.ack(a.First+1, a.Last, Accept)
	}
	snapshot, _ := r.Snapshot()
	if t.Logf("%d bytes", len(snapshot)); len(snapshot) > 12_000 || len(r.runs) != 2000 || r.fetch(Request{Records: 1}) != nil {
		t.Fatalf("%d bytes for %d runs", len(snapshot), len(r.runs))
	}
}

func TestSteadyStateDoesNotAllocate(t *testing.T) {
	r := newRig(t, nil)
	out, acks := make([]Acquired, 0, 1), make([]Ack, 1)
	if allocations := testing.AllocsPerRun(100, func() {
		offset, _ := r.Want(0, r.end)
		r.Acquire(offset, &Batch{First: offset, Last: offset + 499}, &Request{Holder: 1, Records: 500}, out)
		acks[0] = Ack{First: offset, Last: offset + 499, Type: Accept}
		r.Acknowledge(1, acks)
	}); allocations != 0 || r.Start() != 101*500 {
		t.Fatalf("%v allocations up to offset %d", allocations, r.Start())
	}
}

func FuzzRestore(f *testing.F) {
	r := newRig(f, func(s *Settings) { s.BackoffMillis = 5 })
	r.fetch(Request{Records: 10})
	r.ack(1, 2, Release)
	r.Acknowledge(1, []Ack{{First: 4, Last: 4, Type: Reject, Reason: "why"}})
	snapshot, _ := r.Snapshot()
	for size := range len(snapshot) + 1 {
		f.Add(snapshot[:size])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		p, err := Restore(data)
		if err != nil {
			return
		}
		encoded, _ := p.Snapshot()
		if again, err := Restore(encoded); err != nil || again.Status(0, 0) != p.Status(0, 0) {
			t.Fatalf("%x became %x: %v", data, encoded, err)
		}
	})
}
