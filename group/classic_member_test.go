package group

import (
	"strconv"
	"testing"

	"ringlog/internal/base/limits"
	"ringlog/test/kit/testenv"
)

func TestPendingMembersAreBounded(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.PendingMembers, 1)
	var pending pendingMembers
	m := new(Machine)
	for id := range pendingMembersMax + 1 {
		pending.add(m, strconv.Itoa(id), 1, nil)
	}
	if pending.len() != pendingMembersMax || pending.remove(m, "0") {
		t.Errorf("%d ids are pending, or the oldest was kept", pending.len())
	}
}
