package rebalance

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// ring places partitions with three replicas round robin on brokers from 0.
func ring(topics, each, brokers int32) (partitions []*Partition) {
	for n := range topics * each {
		replicas := []int32{n % brokers, (n + 1) % brokers, (n + 2) % brokers}
		partitions = append(partitions, &Partition{Topic: fmt.Sprint(n / each), Partition: n % each, From: replicas, To: replicas})
	}
	return partitions
}

func inRacks(racks string) (brokers []broker) {
	for id, rack := range racks {
		brokers = append(brokers, broker{ID: int32(id), Rack: strings.TrimSpace(string(rack))})
	}
	return brokers
}

func TestPlanCopiesNoMoreThanNeeded(t *testing.T) {
	for _, test := range []struct {
		racks      string
		partitions []*Partition
		goal       Goal
		copies     int
	}{
		{"aaaa", ring(1, 12, 3), Goal{}, 9},
		{"aaaa", ring(20, 3, 3), Goal{}, 45},
		{"aaaaaa", ring(1, 60, 5), Goal{}, 30},
		{"abcabc", ring(5, 6, 3), Goal{}, 45},
		{"aabb", ring(1, 12, 4), Goal{Replicas: 2}, 0},
		{"aaaa", ring(1, 12, 4), Goal{Evacuate: []int32{3}}, 9},
	} {
		err, copies := place(inRacks(test.racks), test.partitions, test.goal), 0
		for _, p := range test.partitions {
			copies += len(p.added())
		}
		if err != nil || copies > test.copies+test.copies/10 {
			t.Errorf("%s, %+v: %d copies, want about %d: %v", test.racks, test.goal, copies, test.copies, err)
		}
	}
}

// A move that keeps only a dead replica would never finish.
func TestLowerFactorDropsDeadReplicasFirst(t *testing.T) {
	for _, factor := range []int{1, 2} {
		brokers, partitions := inRacks("aaa"), ring(1, 6, 3)
		brokers[0].Down = true
		err := place(brokers, partitions, Goal{Replicas: factor})
		for _, p := range partitions {
			if err != nil || len(p.To) != factor || slices.Contains(p.To, 0) {
				t.Errorf("%v to %v: %v", p.From, p.To, err)
			}
		}
	}
}

func TestGoalIsChecked(t *testing.T) {
	for _, test := range []struct {
		racks string
		goal  Goal
		want  string
	}{
		{"ab ", Goal{}, "broker 2 has no rack"},
		{"ab ", Goal{Evacuate: []int32{2}}, "<nil>"},
		{"   ", Goal{}, "<nil>"},
		{" ", Goal{Evacuate: []int32{0}}, "only broker"},
	} {
		if err := test.goal.check(inRacks(test.racks), nil); !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

func TestMoveToADeadBrokerHasNoETA(t *testing.T) {
	plan := Plan{Throttle: 100, Moves: []*Partition{{Topic: "t", From: []int32{1}, To: []int32{2}}}}
	if plan.measure(logSizes{1: {"dir": {Topics: sizeOf(1000)}}}); plan.ETASeconds != nil || !slices.Equal(plan.WaitingFor, []int32{2}) {
		t.Errorf("%+v", plan)
	}
}
