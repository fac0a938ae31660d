package main

import (
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ringlog/internal/adminwire"
	"ringlog/replication/lostlogs"
)

// followedFixes are the fixes of `cluster status --json` that the operator follows step by step, by their last command
// and in the order of preference. The hardware is repaired by then, so a manual step is skipped. Late ones are for
// problems that may pass by themselves.
var followedFixes = []struct {
	command string // empty for a fix that only restarts a node
	late    bool
}{
	{"salvage replay", false},
	{"salvage drop", false},
	{"cluster upgrade finalize", false},
	{"tier release", false},
	{"", true},
	{"tier take", true},
	{"disk accept", true},
	{"topic accept-gap", true},
	{"topic trim", true},
	{"cluster accept-loss", true},
	{"cluster elect", true},
	{"txn hanging", true},
}

func (o *operator) followFix(s status, late bool) bool {
	for _, followed := range followedFixes {
		for _, p := range s.Findings {
			for _, fix := range p.Fixes {
				if p.Unhealthy && followed.late == late && leadsTo(fix, followed.command) && o.isSensible(s, followed.command) && !o.replaysAborted(fix) && o.may(2, "%v", fix) {
					o.follow(s, fix)
					return true
				}
			}
		}
	}
	return false
}

func leadsTo(fix adminwire.Fix, command string) bool {
	for _, step := range slices.Backward(fix.Steps) {
		if step.Action == adminwire.ActionRun {
			return command != "" && strings.HasPrefix(strings.Join(step.Command[1:], " "), command)
		}
	}
	return command == "" && (!fix.LosesData || len(fix.Steps) == 1) && fix.Steps[len(fix.Steps)-1].Action == adminwire.ActionRestart
}

func (o *operator) isSensible(s status, command string) bool {
	if s.reports("no-controller") && command != "" && command != "disk accept" { // it would only use up its attempts
		return false
	}
	if s.reports("disk-offline") && strings.HasPrefix(command, "salvage") { // it would fail for the entries on that disk
		return false
	}
	switch command {
	case "salvage replay": // old values would replace newer ones
		return !slices.ContainsFunc(o.plan.Topics, func(t Topic) bool { return t.Compacted })
	case "tier release":
		return !s.reports("tier-records-unreadable")
	}
	return true
}

// replaysAborted stands for the application's knowledge of which open transactions it has committed.
func (o *operator) replaysAborted(fix adminwire.Fix) bool {
	if slices.Contains(fix.Steps[0].Command, "--open-transactions") {
		for m := range o.exportSalvage("--all") {
			if o.ledger.entries[m].aborted {
				return true
			}
		}
	}
	return false
}

// follow leaves the nodes that it has stopped to its caller, which starts all.
func (o *operator) follow(s status, fix adminwire.Fix) {
	for _, step := range fix.Steps {
		switch step.Action {
		case adminwire.ActionStop, adminwire.ActionRestart:
			o.halt(o.selected([]int32{*step.Node}), (*node).stop)
		case adminwire.ActionManual:
			if step.Node != nil && strings.Contains(step.Note, discardLastCopies) {
				o.replaceRemoved(*step.Node)
			}
		case adminwire.ActionRun:
			if fix.LosesData {
				o.runLossy(s, step.Command[1:])
			} else {
				o.command(remedyTimeout, step.Command[1:]...)
			}
		}
	}
}

// runLossy excuses the offsets that status or the command has stated.
func (o *operator) runLossy(s status, arguments []string) {
	switch index := int32(numberAfter(arguments, "--partition")); strings.Join(arguments[:2], " ") {
	case "cluster accept-loss":
		o.acceptLoss(arguments)
		return
	case "tier release":
		o.exportHeld()
	case "cluster elect":
		o.acceptDisputes(s)
	case "topic trim":
		o.trimmed(topicIn(arguments), index, numberAfter(arguments, "--to"))
	case "topic accept-gap":
		spans, _ := adminwire.ParseSpans(arguments[slices.Index(arguments, "--offsets")+1]) // the command rejects what this cannot read
		for _, span := range spans {
			o.ledger.stated(partition{topicIn(arguments), index}, span.First, span.Last)
		}
	}
	if o.command(remedyTimeout, arguments...).ok && slices.Contains(arguments, "--log-ends") {
		o.ledger.acceptEnds(func(p partition) bool { return len(logsOf(arguments[len(arguments)-1], p)) > 0 })
	}
}

// exportHeld precedes a release. After a reset of the metadata no topic can serve the held records, so the export must have them.
func (o *operator) exportHeld() {
	if brokers := o.serving(); o.wasReset && len(brokers) > 0 {
		for m := range exportedMarks(o.command(remedyTimeout, "tier", "export", "--admin", brokers[0].Admin).output) {
			o.ledger.entries[m].unlisted = true
		}
	}
}

// exportFormerClusters saves what the store has under other cluster ids than the present one, and dismisses the problem.
func (o *operator) exportFormerClusters(s status) bool {
	const markerPrefix = "metadata.new-id-"
	brokers := o.serving()
	if !s.reports("tier-cluster-id-changed") || len(brokers) == 0 || !o.may(3, "export the tiered records of former clusters") {
		return false
	}
	for _, dir := range glob(o.dir, remoteDir+"/*") {
		if id := filepath.Base(dir); id != s.ClusterID {
			for m := range exportedMarks(o.command(remedyTimeout, "tier", "export", "--admin", brokers[0].Admin, "--cluster-id="+id).output) {
				e := &o.ledger.entries[m]
				e.salvaged, e.unlisted, e.failedStatus, o.ledger.reported[e.partition] = true, true, true, true
			}
		}
	}
	for _, n := range o.members() {
		for _, marker := range glob(n.dir, "*/"+markerPrefix+s.ClusterID) {
			o.halt([]*node{n}, (*node).stop)
			if err := os.Remove(marker); err != nil {
				o.logf("  %v", err)
			}
		}
	}
	return true
}

// topicIn returns the operand of a topic command, which precedes or follows its flags.
func topicIn(arguments []string) string {
	if strings.HasPrefix(arguments[2], "-") {
		return arguments[len(arguments)-1]
	}
	return arguments[2]
}

func (o *operator) acceptLoss(arguments []string) {
	var result struct {
		Partitions []struct {
			lostlogs.Partition
			Accepted bool
		}
	}
	o.command(remedyTimeout, slices.Insert(slices.Clone(arguments), 2, "--json")...).decode(&result)
	for _, plan := range result.Partitions {
		if !plan.Accepted {
			continue
		}
		p := partition{plan.Topic, plan.Partition.Partition}
		for _, gap := range append(plan.Gaps, lostlogs.Range{From: plan.End, To: math.MaxInt64}) {
			o.ledger.stated(p, gap.From, gap.To-1)
		}
		o.ledger.excuse(func(_ mark, e entry) bool { return e.partition == p && e.transactional && plan.Transactions > 0 })
	}
}
