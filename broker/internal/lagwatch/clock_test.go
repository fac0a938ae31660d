package lagwatch

import (
	"testing"

	"ringlog/broker/internal/node"
)

// Looks at groups are told apart by the monotonic clock. By the wall clock alone one that is set an hour ahead makes a group stuck that has just got a
// record, and one that is put back keeps losses quiet until it is as late again.
func TestLooksAtGroupsGoByTheMonotonicClock(t *testing.T) {
	watch := New(&node.Node{Closing: t.Context()}, nil, nil, nil, 0, nil)
	defer watch.cancel()
	if now := watch.now(); now == now.Round(0) { // which takes its reading away
		t.Errorf("the time of a look is the wall clock's alone: %v", now)
	}
}
