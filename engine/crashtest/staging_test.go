package crashtest

import "testing"

// stagingOf runs a plan on engines that stage, and tries a kill at every state that it looks at.
func stagingOf(p plan) plan {
	return plan{p.name + "-staging", func(seed uint64) Config {
		config := p.config(seed)
		config.Journal, config.Staging, config.Kills = true, true, 1
		return config
	}}
}

var stagingPlans = []plan{
	stagingOf(journalPairPlan), stagingOf(framePlan), stagingOf(slowPlan), stagingOf(segmentPlan),
	stagingOf(trimFailPlan), stagingOf(trimDeepPlan), stagingOf(shardsOf(trimPlan)),
}

func TestScriptsWithStaging(t *testing.T) {
	var all totals
	for _, p := range stagingPlans {
		all.sweep(t, p, 24)
	}
	t.Log("all: ", &all)
}
