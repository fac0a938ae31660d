package main

import "slices"

// shrink returns a smaller plan for which fails still holds. It removes ever shorter runs of steps, and then simplifies
// the steps and the deployment. It is pure apart from fails, which may return false to end the search early.
func shrink(plan Plan, fails func(Plan) bool) Plan {
	for size := (len(plan.Steps) + 3) / 4; size > 0; size /= 2 {
		for end := len(plan.Steps); end > 0; end -= size {
			candidate := plan
			candidate.Steps = slices.Delete(slices.Clone(plan.Steps), max(0, end-size), end)
			if fails(candidate) {
				plan = candidate
			}
		}
	}
	for i := range plan.Steps {
		for _, id := range plan.Steps[i].Nodes {
			candidate := plan
			candidate.Steps = slices.Clone(plan.Steps)
			if candidate.Steps[i].Nodes = without(plan.Steps[i].Nodes, []int32{id}); len(candidate.Steps[i].Nodes) > 0 && fails(candidate) {
				plan = candidate
			}
		}
	}
	plain := plan
	plain.Deployment.Shards, plain.Deployment.NoJournal, plain.Deployment.Rebalance = 1, false, false
	if plain.Deployment.String() != plan.Deployment.String() && fails(plain) {
		plan = plain
	}
	// The first topic stays, because offsets are committed for it.
	plan.Topics = slices.DeleteFunc(slices.Clone(plan.Topics), func(t Topic) bool {
		return t != plan.Topics[0] && !slices.ContainsFunc(plan.Steps, func(s step) bool { return s.Topic == t.Name })
	})
	return plan
}
