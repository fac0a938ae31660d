package broker

import (
	"testing"
	"time"

	"ringlog/engine"
)

func TestReplicasLeaveASlowDiskButNotAnOverloadedOne(t *testing.T) {
	health := diskHealth(func() []engine.DiskStatus {
		return []engine.DiskStatus{{Pending: time.Second, Unresponsive: time.Second}, {Pending: 20 * time.Second, Unresponsive: time.Second},
			{Backlog: 9 * time.Second, WriteCapacity: 125e6}, {Backlog: 9 * time.Second, WriteCapacity: 3e6}, {WriteCapacity: 3e6}}
	})()
	for i, want := range []bool{false, true, false, false, false} {
		if health[i].Stalled != want {
			t.Errorf("disk %d: want stalled %t", i, want)
		}
	}
}
