package txn

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"ringlog/group/coord"
)

// A Prior is exact until compaction removes records, and never too low afterwards.
func TestPriorsMatchAModel(t *testing.T) {
	for seed := range uint64(200) {
		random, compacts := rand.New(rand.NewPCG(seed, 0)), seed%2 == 1
		r := &rig{T: t, results: []*Result{nil}}
		r.reload()
		fresh := new(int64)
		p := r.send(&Init{"a", 5000, NoProducer, fresh, false}).Producer
		if seed%3 == 0 {
			r.machine.entries["a"].Producer.Epoch = epochFinal - 4
			p = r.send(&Init{"a", 5000, NoProducer, nil, false}).Producer
		}
		type written struct {
			Producer
			Partition
		}
		last := map[written]int32{}
		disturb := func() {
			if e := r.machine.entries["a"]; e != nil && !e.State.Open() && random.IntN(2) == 0 {
				r.machine.packEntry(e)
			}
			if *fresh++; random.IntN(4) > 0 {
				return
			}
			newest := r.log[len(r.log)-1]
			r.log = append(slices.DeleteFunc(r.log[:len(r.log)-1], func(coord.Record) bool { return compacts && random.IntN(4) == 0 }), newest)
			r.reload()
		}
		check := func(writer Producer, partition Partition, priors []Prior) {
			t.Helper()
			got, want := append(priors, Prior{})[0], last[written{writer, partition}]
			if got != (Prior{Serial: want}) && !(compacts && got.Unsure && got.Serial >= want) {
				t.Fatalf("seed %d: %v has the prior %+v, want %d", seed, partition, got, want)
			}
		}
		for range 30 {
			writer, forced := p, random.IntN(8) == 0
			for range 2 {
				added := []Partition{{"orders", random.Int32N(4)}}
				check(writer, added[0], r.send(&Add{"a", p, added, false}).Priors)
				disturb()
				check(writer, added[0], r.send(&Add{"a", p, append(added, Partition{Topic: "other"})[:1+random.IntN(2)], true}).Priors)
			}
			if forced && random.IntN(2) == 0 {
				p = NoProducer // a new instance fences it
				r.send(&Init{"a", 5000, p, fresh, false})
			} else if forced {
				r.advance(6000)
			} else {
				p = r.send(&End{"a", p, random.IntN(2) == 0, random.IntN(6) == 0, fresh}).Producer
			}
			disturb()
			d := r.send(&Take{Again: true}).Decisions[0]
			if d.Epoch != writer.Epoch || d.Marker.Producer.ID != writer.ID {
				t.Fatalf("seed %d: the decision %+v is not that of %v", seed, d, writer)
			}
			for _, partition := range d.Partitions {
				check(writer, partition, d.PriorsOf([]Partition{partition}))
				last[written{writer, partition}] = d.Marker.Serial
			}
			r.send(&Written{"a", d.Marker})
			if got, want := r.machine.historyBytes, r.machine.entries["a"].history.bytes; got != want {
				t.Fatalf("seed %d: %d bytes are counted, want %d", seed, got, want)
			}
			if disturb(); forced || random.IntN(8) == 0 {
				p = r.send(&Init{"a", 5000, []Producer{p, NoProducer}[random.IntN(2)], fresh, false}).Producer
			}
		}
	}
}

func TestHistoryIsBounded(t *testing.T) {
	r, p := newRig(t, 0)
	for serial := int32(1); serial <= 4; serial++ {
		many := make([]Partition, 10_000)
		for i := range many {
			many[i] = Partition{strconv.Itoa(int(serial)), int32(i)}
		}
		r.send(&Add{"a", p, many, false})
		r.send(&End{"a", p, true, false, nil})
		r.send(&Written{"a", Marker{p, serial, true}})
	}
	r.expect(&Add{"a", p, orders, false}, Result{Serial: 5, Priors: []Prior{{4, true}}})
	if h := r.machine.entries["a"].history; h.last != nil || r.machine.historyBytes != 0 {
		t.Fatalf("%d partitions and %d bytes remain", len(h.last), r.machine.historyBytes)
	}
}
