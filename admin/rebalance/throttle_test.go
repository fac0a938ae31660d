package rebalance

import (
	"errors"
	"slices"
	"testing"
)

func TestPlanKeepsTheRateOfOtherTopics(t *testing.T) {
	moves := []*Partition{{Topic: "moving"}}
	for name, test := range map[string]struct {
		topic, list string
		planned     []string
		wanted      int64
		want        int64 // -1 for a rejection
	}{
		"a throttled move":           {"moving", "0:2", []string{"new"}, UsualThrottle, 5},
		"the same rate":              {"moving", "0:2", []string{"new"}, 5, 5},
		"another rate":               {"moving", "0:2", []string{"new"}, 9, -1},
		"no limit":                   {"moving", "0:2", []string{"new"}, 0, 0},
		"another rate for both":      {"moving", "0:2", []string{"new", "moving"}, 9, 9},
		"another rate for all":       {"moving", "0:2", nil, 9, 9},
		"a resumed plan":             {"moving", "0:2", nil, UsualThrottle, 5},
		"an operator's throttle":     {"idle", "*", []string{"new"}, 9, -1},
		"left by an interrupted run": {"idle", "0:2", []string{"new"}, UsualThrottle, defaultRate},
	} {
		got, err := Throttle{5, map[string]string{test.topic: test.list}}.rateFor(test.wanted, test.planned, moves)
		if errors.Is(err, ErrThrottleInUse) {
			got = -1
		}
		if got != test.want {
			t.Errorf("%s: got %d, %v", name, got, err)
		}
	}
}

func TestRateIsRemovedWithTheLastList(t *testing.T) {
	throttle := Throttle{5, map[string]string{"a": "0:2", "b": "0:2", "standing": "*"}}
	for _, test := range []struct {
		moves         []*Partition
		ended, remove []string // "" is the rate
	}{
		{[]*Partition{{Topic: "b"}}, nil, []string{"a", "standing"}},
		{nil, []string{"a"}, []string{"a", "b"}},
		{nil, nil, []string{"a", "b", "standing", ""}},
	} {
		var removed []string
		for _, change := range throttle.without(throttle.users(test.moves, test.ended)) {
			removed = append(removed, change.ResourceName)
		}
		if !slices.Equal(removed, test.remove) {
			t.Errorf("after %q, with the moves %v: removed %q", test.ended, test.moves, removed)
		}
	}
}

func TestOtherMovesAreAwaitedAfterACancellation(t *testing.T) {
	canceled, running := &Partition{Topic: "a", From: []int32{1}, To: []int32{2}}, &Partition{Topic: "b", From: []int32{1}, To: []int32{2}}
	left, err := unfinished([]*Partition{canceled, running}, []*Partition{{Topic: "a", From: []int32{1}, To: []int32{1}}, running})
	if !errors.Is(err, errCanceled) || !slices.Equal(left, []*Partition{running}) {
		t.Errorf("left %v, error %v", left, err)
	}
}
