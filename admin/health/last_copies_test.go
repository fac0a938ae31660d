package health

import (
	"slices"
	"testing"
)

func TestGivingUpABrokerIsLosslessOnlyWithAnotherCopy(t *testing.T) {
	for name, c := range map[string]struct {
		replicas, inSync []int32
		offline, loses   bool
		unchecked        int
	}{
		"a running replica is in sync":   {replicas: []int32{1, 2}, inSync: []int32{1, 2}},
		"it has no replica":              {replicas: []int32{3}, offline: true},
		"one replica, not fenced yet":    {replicas: []int32{1}, inSync: []int32{1}, loses: true},
		"the running replica is behind":  {replicas: []int32{1, 2}, inSync: []int32{1}, loses: true},
		"the other replica is down too":  {replicas: []int32{1, 3}, inSync: []int32{1, 3}, loses: true},
		"the other replica has no disk":  {replicas: []int32{1, 2}, inSync: []int32{2}, offline: true, loses: true},
		"some partitions are not listed": {unchecked: 1, loses: true},
	} {
		f := &Facts{Unchecked: c.unchecked, Brokers: []Broker{{ID: 1, Down: "fenced"}, {ID: 2}, {ID: 3, Down: "fenced"}}}
		f.CountLastCopies(c.replicas, c.inSync, c.offline)
		if fixes := f.giveUpFixes(&f.Brokers[0]); slices.ContainsFunc(fixes, func(f fix) bool { return !f.LosesData }) == c.loses {
			t.Errorf("%s: %+v", name, fixes)
		}
	}
}
