package expiry

import (
	"testing"

	"ringlog/internal/adminwire"
)

func TestMetadataConflictPausesExpiry(t *testing.T) {
	for _, members := range []int{1, 3} { // the held node may have joined after the snapshot
		r := newRig(t, members, 0, map[int32]int64{2: 0})
		round := r.round
		round.Held = []int32{3}
		if r.Step(round); r.Confirm(r.wall()) == nil {
			t.Error("the operator's word for the time ends the pause")
		}
		r.expect(0, adminwire.PauseMetadataConflict)
		r.pass(second)
		r.expect(0, "")
	}
}
