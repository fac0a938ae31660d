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

// eachFileOf runs a plan without syncfs, as package store does.
func eachFileOf(p plan) plan {
	return plan{p.name + "-each-file", func(seed uint64) Config {
		config := p.config(seed)
		config.SyncEachFile = true
		return config
	}}
}

var eachFilePlans = []plan{
	eachFileOf(journalOf(deepPlan)), eachFileOf(journalOf(segmentPlan)), eachFileOf(trimDeepPlan), eachFileOf(trimFailPlan),
	eachFileOf(fewFilesOf(trimPlan, 1)),
}

func TestScriptsWithoutSyncfs(t *testing.T) {
	var all totals
	for _, p := range eachFilePlans {
		all.sweep(t, p, 20)
	}
}
