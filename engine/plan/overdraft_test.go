package plan

import "testing"

func TestOverdraftLimits(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		claim               Claim
		free, freeMin, want int64 // MiB
	}{
		"producer":             {NoClaim, 80, 80, 0},
		"follower":             {FollowerClaim, 80, 80, 10},
		"coordinator":          {CoordinatorClaim, 80, 80, 20},
		"after another writer": {CoordinatorClaim, 40, 80, 20},
		"floor":                {CoordinatorClaim, 13, 80, 3},
		"raised minimum":       {CoordinatorClaim, 100, 1 << 30, 36},
	} {
		var o Overdraft
		free := c.free
		for o.Take(c.claim, mib, free*mib, c.freeMin*mib) {
			free--
			o.Repay(free*mib, c.freeMin*mib)
		}
		if got := c.free - free; got != c.want {
			t.Errorf("%s: took %d MiB, want %d", name, got, c.want)
		}
	}
}

func TestOverdraftIsRepaidBelowTheMinimum(t *testing.T) {
	var o Overdraft
	o.Take(CoordinatorClaim, 20, 40, 80)
	for _, step := range []struct{ free, want int64 }{{20, 20}, {12, 20}, {20, 20}, {35, 5}, {45, 0}} {
		if o.Repay(step.free, 80); o.bytes != step.want {
			t.Errorf("%+v: count %d", step, o.bytes)
		}
	}
}
