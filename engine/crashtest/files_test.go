package crashtest

import (
	"fmt"
	"slices"
	"testing"
)

// fewFilesOf runs a plan with all logs from the start and one or two descriptors for each shard.
func fewFilesOf(p plan, shards int) plan {
	return plan{fmt.Sprintf("%s-files-%d", p.name, shards), func(seed uint64) Config {
		config := p.config(seed)
		creates := slices.Repeat(Script{{Create, true}}, logsMax-1)
		config.Script, config.Quiet = append(creates, config.Script...), config.Quiet+len(creates)
		config.FilesOpenLimit, config.Shards = 1+int(seed%4/3), shards
		return config
	}}
}

var fewFilesPlans = []plan{
	fewFilesOf(randomPlan, 1), fewFilesOf(trimPlan, 1), fewFilesOf(trimFailPlan, 1), fewFilesOf(stagingOf(slowPlan), 1),
	fewFilesOf(shardsOf(trimPlan), 8),
}

func TestScriptsWithFewDescriptors(t *testing.T) {
	var all totals
	for _, p := range fewFilesPlans {
		all.sweep(t, p, 20)
	}
	if all.doing["reopen"] == 0 {
		t.Error("no crash interrupted a write to a closed segment")
	}
}
