package broker

import (
	"fmt"
	"testing"

	"ringlog/group"
)

func TestLagPlanPrefersMembersAndThenRecentUse(t *testing.T) {
	plan := planLag([]lagCandidate{
		{group.Usage{GroupID: "abandoned", Offsets: 4, UsedMillis: 1}, 0},
		{group.Usage{GroupID: "manual", Offsets: 4, UsedMillis: 9}, 0},
		{group.Usage{GroupID: "x", Offsets: 4, HasMembers: true}, 1},
		{group.Usage{GroupID: "y", HasMembers: true}, 0},
		{group.Usage{GroupID: "z", Offsets: 1, HasMembers: true}, 1},
	}, 10)
	if got, want := fmt.Sprint(plan.pages), "[{1 true [x z] 5} {0 true [y] 1} {0 false [manual] 4}]"; got != want || plan.leftOut != 4 || plan.needs.offsets != 6 {
		t.Errorf("%+v, want the pages %s", plan, want)
	}
}
