package txn

import (
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// churn commits one transaction under each of count new ids of the given length.
func (r *rig) churn(count, idBytes int) {
	r.churnOver(count, idBytes, func(int) []Partition { return orders })
}

func (r *rig) churnOver(count, idBytes int, partitionsOf func(i int) []Partition) {
	for i := range count {
		id, p := fmt.Sprintf("job%0*d", idBytes-3, i), Producer{ID: int64(100 + i)}
		r.send(&Init{ID: id, TimeoutMillis: 5000, Producer: NoProducer, Fresh: &p.ID})
		r.commit(id, p, partitionsOf(i))
	}
}

func (r *rig) commit(id string, p Producer, partitions []Partition) {
	r.send(&Add{ID: id, Producer: p, Partitions: partitions})
	r.send(&End{ID: id, Producer: p, Commit: true})
	r.send(&Written{id, r.send(&Take{}).Decisions[0].Marker})
}

func TestPackedIDKeepsExactPriors(t *testing.T) {
	payments, all := []Partition{{"payments", 0}}, []Partition{{"new", 0}, orders[0], {"payments", 0}}
	longName := strings.Repeat("t", 1000)
	for name, c := range map[string]struct {
		partitionsOf func(int) []Partition
		second       []Partition
		want         []Prior
		otherEnds    []string
	}{
		"shared job histories":                {func(int) []Partition { return orders }, payments, []Prior{{}, {Serial: 1}, {Serial: 2}}, []string{"commit", "timeout", "new instance"}},
		"job histories overflow":              {func(i int) []Partition { return []Partition{{longName, int32(i)}} }, payments, []Prior{{}, {Serial: 1}, {Serial: 2}}, nil},
		"uniform history":                     {func(int) []Partition { return []Partition{{longName, 0}} }, orders, []Prior{{}, {Serial: 2}, {}}, nil},
		"uniform history yields to overflows": {func(i int) []Partition { return []Partition{{longName, int32(i)}} }, orders, []Prior{{2, true}, {2, true}, {2, true}}, nil},
	} {
		for _, end := range append(c.otherEnds, "abort") {
			t.Run(name+"/"+end, func(t *testing.T) {
				r, p := newRig(t, 3)
				r.commit("a", p, orders)
				r.commit("a", p, c.second)
				r.churnOver(3*recentMax, 20, c.partitionsOf)
				if r.machine.entries["a"] != nil || r.machine.allHistoryBytes() > historyBytesMax {
					t.Fatalf("the id is not packed, or histories take %d bytes", r.machine.allHistoryBytes())
				}
				r.expect(&Add{"a", p, all, false}, Result{Serial: 3, Priors: c.want})
				r.reload()
				switch end {
				case "timeout":
					r.advance(6000)
				case "new instance":
					r.send(&Init{"a", 5000, NoProducer, nil, false})
				default:
					r.send(&End{"a", p, end == "commit", false, nil})
				}
				if got := r.send(&Take{}).Decisions[0].Priors; !slices.Equal(got, c.want) {
					t.Errorf("priors after a reload: %v, want %v", got, c.want)
				}
			})
		}
	}
}

func TestPackedHistoriesAreBounded(t *testing.T) {
	r, _ := newRig(t, 0)
	for i := range 3 * recentMax {
		id := fmt.Sprint("app", i)
		p := r.send(&Init{ID: id, TimeoutMillis: 5000, Producer: NoProducer, Fresh: new(int64(100 + i))}).Producer
		r.commit(id, p, []Partition{{strings.Repeat("t", 1000), int32(i)}})
		r.commit(id, p, orders)
		if got := r.machine.allHistoryBytes(); got > historyBytesMax {
			t.Fatalf("histories take %d bytes after %d ids", got, i+1)
		}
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
	r.expect(&Add{"a", p, orders, false}, Result{Serial: 2, Priors: []Prior{{Serial: 1}}})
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
		if m := r.machine; m.HeldBytes() != 0 || m.allHistoryBytes() != 0 || cap(m.idle.rows) > 8 {
			t.Errorf("%d bytes, %d of histories and room for %d rows remain", m.HeldBytes(), m.allHistoryBytes(), cap(m.idle.rows))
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
