package main

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestOfflinePartitionFailsOnlyTheListingsThatNeedIt(t *testing.T) {
	// Partition 0 has no leader, and the second request of a lookup by time has failed for partition 2.
	offsets := kadm.ListedOffsets{"orders": {1: {Offset: 7}, 2: {Offset: -1}}}
	if found, err := listed([]int32{1}, "orders")(offsets, kerr.LeaderNotAvailable); err != nil || found[1] != 7 {
		t.Errorf("the partition with a leader: %v, %v", found, err)
	}
	for _, partitions := range [][]int32{nil, {0, 1}, {2}} {
		if found, err := listed(partitions, "orders")(offsets, kerr.LeaderNotAvailable); !errors.Is(err, kerr.LeaderNotAvailable) {
			t.Errorf("partitions %v: %v, %v", partitions, found, err)
		}
	}
}
