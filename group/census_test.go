package group

import (
	"fmt"
	"testing"

	"ringlog/group/census"
	"ringlog/group/coord"
)

func TestWalksOverManyGroupsTakeBoundedSteps(t *testing.T) {
	const groups = 5000
	r := newOffsetsRig(t, "orders")
	for n := range groups {
		r.must(r.commit(fmt.Sprint("group-", n), "orders", 1))
	}
	counted := 0
	for page := (&census.Page{More: true}); page.More; counted += len(page.Groups) {
		page = r.ask(&census.List{From: page.Next}).(*census.Page)
		if first := page.Groups[0]; len(page.Groups) > visitsPerStepMax || first != (census.Usage{GroupID: first.GroupID, Offsets: 1, UsedMillis: r.now}) {
			t.Fatalf("a page of %d groups begins with %+v", len(page.Groups), first)
		}
	}
	r.now += 6 * day // each group is warned of when the sweep visits it
	warned := 0
	for range 3 {
		var effects coord.Effects
		r.now++
		r.machine.Tick(r.now, &effects)
		if n := len(effects.Events); n == 0 || n > visitsPerStepMax || !effects.Events[0].Routine {
			t.Fatalf("a step visits %d groups, or its events are not routine", n)
		}
		warned += len(effects.Events)
	}
	if counted != groups || warned != groups {
		t.Errorf("counted %d groups and swept %d", counted, warned)
	}
}
