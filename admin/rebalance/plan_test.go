package rebalance

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestPlaceSpreadsAndThenRests(t *testing.T) {
	for _, racks := range []string{"aaaa", "aaaaaaa", "aabbcc", "aabb"} {
		var brokers []broker
		for id, rack := range racks {
			brokers = append(brokers, broker{ID: int32(id), Rack: string(rack)})
		}
		var partitions []*Partition
		for n := range int32(84) {
			partitions = append(partitions, &Partition{Topic: fmt.Sprint(min(n, 30)), Partition: n, From: []int32{0}, To: []int32{0}})
		}
		if err := place(brokers, partitions, Goal{Replicas: 3}); err != nil {
			t.Fatal(err)
		}
		replicas, leaders := map[int32]int{}, map[int32]int{}
		for _, p := range partitions {
			used := map[byte]bool{}
			for _, id := range p.To {
				used[racks[id]] = true
				replicas[id]++
			}
			if leaders[p.To[0]]++; len(p.To) != 3 || len(used) != len(slices.Compact([]byte(racks))) {
				t.Errorf("%s: replicas %v", racks, p.To)
			}
			p.From = p.To
		}
		for _, counts := range []map[int32]int{replicas, leaders} {
			if sorted := slices.Sorted(maps.Values(counts)); len(sorted) != len(brokers) || slices.Max(sorted)-sorted[0] > 2 {
				t.Errorf("%s: uneven: %v", racks, counts)
			}
		}
		if err := place(brokers, partitions, Goal{}); err != nil || len(moving(partitions)) > 0 {
			t.Errorf("%s: a second plan has %d moves: %v", racks, len(moving(partitions)), err)
		}
	}
}

func TestETAAllowsForProducers(t *testing.T) {
	sizes := logSizes{1: {"dir": {Topics: sizeOf(1000)}}, 2: {"dir": {Topics: sizeOf(400)}}}
	plan := Plan{Throttle: 100, Moves: []*Partition{{Topic: "t", From: []int32{1}, To: []int32{2}, growth: 40}}}
	if plan.measure(sizes); plan.Bytes != 600 || *plan.ETASeconds != 10 {
		t.Errorf("%d bytes in %v s, want 600 in 10", plan.Bytes, *plan.ETASeconds)
	}
	plan.Throttle = 40
	if plan.measure(sizes); plan.ETASeconds != nil {
		t.Error("a copy that never ends has an ETA")
	}
}

func sizeOf(bytes int64) kadm.DescribedLogDirTopics {
	return kadm.DescribedLogDirTopics{"t": {0: {Size: bytes}}}
}
