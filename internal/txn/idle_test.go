package txn

import (
	"fmt"
	"reflect"
	"runtime"
	"testing"
)

// churn commits one transaction under each of count new ids of the given length.
func (r *rig) churn(count, idBytes int) {
	for i := range count {
		id, p := fmt.Sprintf("job%0*d", idBytes-3, i), Producer{ID: int64(100 + i)}
		r.send(&Init{ID: id, TimeoutMillis: 5000, Producer: NoProducer, Fresh: &p.ID})
		r.send(&Add{ID: id, Producer: p, Partitions: orders})
		r.send(&End{ID: id, Producer: p, Commit: true})
		r.send(&Written{id, r.send(&Take{}).Decisions[0].Marker})
	}
}

func TestPackingKeepsWhatTheLogStores(t *testing.T) {
	e := &entry{Status: Status{"a", Producer{1, 2}, CompleteAbort, 3, 4, nil}, previous: Producer{5, 6}, serial: 7, forced: true, updatedMillis: 8}
	if row := e.pack(); !reflect.DeepEqual(row.unpack().encode(), e.encode()) {
		t.Fatalf("%+v became %+v", e, row.unpack())
	}
}

func TestPackedIDStillFencesAndContinues(t *testing.T) {
	r, p := newRig(t, 3)
	r.churn(2*recentMax, 20) // packs no open transaction
	r.expect(&End{"a", p, true, false, nil}, Result{Producer: p})
	r.complete(Marker{p, 1, true})
	r.churn(2*recentMax, 21)
	for range 2 {
		if r.machine.entries["a"] != nil {
			t.Fatal("the id is not packed")
		}
		r.expect(&End{"a", p, true, false, nil}, Result{Producer: p})
		r.expect(&Add{"a", Producer{7, 2}, orders, false}, Result{Err: ErrFenced})
		r.reload()
	}
	r.full = true
	r.expect(&Add{"a", p, orders, false}, Result{Serial: 2, Priors: []Prior{{Serial: 1, Unsure: true}}})
	if got := len(r.send(&List{}).Statuses); got != 4*recentMax+1 {
		t.Errorf("%d ids are listed", got)
	}
}

func TestExpiryTakesBoundedSteps(t *testing.T) {
	for idBytes, count := range map[int]int{20: 3 * recentMax, 14_000: 200} {
		r := &rig{T: t, results: []*Result{nil}}
		r.reload()
		r.churn(count, idBytes)
		r.log = nil
		if r.advance(59_999); len(r.log) > 0 {
			t.Fatalf("%d ids expired early", len(r.log))
		}
		r.now += 60_000
		for left := count; left > 0; left, r.log = left-len(r.log), nil {
			r.advance(sweepPauseMillis)
			if n := len(r.log); n == 0 || n > expiriesMax || (n-1)*idBytes > expiryBytesMax {
				t.Fatalf("a step removed %d of %d ids of %d bytes", n, left, idBytes)
			}
		}
		if m := r.machine; m.HeldBytes() != 0 || m.historyBytes != 0 || cap(m.idle.rows) > 8 {
			t.Errorf("%d bytes, %d of histories and room for %d rows remain", m.HeldBytes(), m.historyBytes, cap(m.idle.rows))
		}
	}
}

func TestHeapPerAbandonedID(t *testing.T) {
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	const idBytes = 32
	for _, count := range []int64{11_000, 32_000} {
		r, before := &rig{T: t, results: []*Result{nil}}, heap()
		r.reload()
		r.churn(int(count), idBytes)
		r.log, r.results = nil, nil
		used, counted := (heap()-before)/count, r.machine.HeldBytes()/count
		t.Logf("%d ids of %d bytes: %d bytes of heap each, %d counted", count, idBytes, used, counted)
		if counted > 180 || used > counted*4/3 {
			t.Fail()
		}
	}
}
