package crashtest

import "testing"

// tightOf makes every fourth operation of a plan a Squeeze.
func tightOf(p plan) plan {
	return plan{p.name + "-tight", func(seed uint64) Config {
		config := p.config(seed)
		config.SegmentBytes = 128 << 10
		for i := 3; i < len(config.Script); i += 4 {
			config.Script[i].Kind = Squeeze
		}
		return config
	}}
}

var tightPlans = []plan{tightOf(segmentPlan), tightOf(shardsOf(trimPlan)), tightOf(fewFilesOf(stagingOf(trimPlan), 1))}

func TestScriptsThatGiveBackSpace(t *testing.T) {
	var all totals
	for _, p := range tightPlans {
		all.sweep(t, p, 60)
	}
	if all.doing["giving back space"] == 0 {
		t.Error("no crash interrupted the truncation of reserved space")
	}
}
