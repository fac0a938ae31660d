package lagwatch

import (
	"fmt"
	"testing"

	"ringlog/group/census"
)

func TestLagPlanPrefersMembersAndThenRecentUse(t *testing.T) {
	plan := planLag([]lagCandidate{
		{census.Usage{GroupID: "abandoned", Offsets: 4, UsedMillis: 1}, 0},
		{census.Usage{GroupID: "manual", Offsets: 4, UsedMillis: 9}, 0},
		{census.Usage{GroupID: "x", Offsets: 4, HasMembers: true}, 1},
		{census.Usage{GroupID: "y", HasMembers: true}, 0},
		{census.Usage{GroupID: "z", Offsets: 1, HasMembers: true}, 1},
	}, 10)
	if got, want := fmt.Sprint(plan.pages), "[{1 true [x z] 5} {0 true [y] 1} {0 false [manual] 4}]"; got != want || plan.leftOut != 4 || plan.needs.Offsets != 6 {
		t.Errorf("%+v, want the pages %s", plan, want)
	}
}
