package main

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"ringlog/internal/adminwire"
)

// The remedies for nodes that exit or wait at startup. None of the commands excuses an entry: what they give up had no copy left.

var (
	resetCommand = regexp.MustCompile("restore a backup of the node, or run `ringlog (cluster metadata reset [^`]+)`")
	olderDisk    = regexp.MustCompile("(?:rejected as an older copy|a copy that may be older)[^`]*`ringlog disk accept ([^`]+)`")
	lostDisk     = regexp.MustCompile("if it is lost, run `ringlog disk replace ([^`]+)`")
	approval     = regexp.MustCompile(`ringlog\.reviewed\.access=\w+`)
	asideRemedy  = regexp.MustCompile(`move the contents of (\S+) aside and run ringlog disk replace`)
)

const discardLastCopies = "ringlog.discard.last.copies=true"

// resetAlone gives up the metadata of a standalone broker.
func (o *operator) resetAlone(n *node, words string) bool {
	match := resetCommand.FindStringSubmatch(words)
	if match == nil || !o.may(1, "reset the metadata of node %d", n.ID) {
		return false
	}
	o.wasReset = o.command(remedyTimeout, append(strings.Fields(match[1]), "--yes")...).ok
	return true
}

var resetToJoin = regexp.MustCompile("the new cluster is to get this node's logs, run `ringlog (cluster metadata reset [^`]+)`")

// resetIntoNewCluster serves the nodes without metadata whose cluster was founded again, unless another has the former metadata.
func (o *operator) resetIntoNewCluster(s status) (acted bool) {
	foreign := o.filter(func(n *node) bool { return !n.Running() && strings.Contains(n.lastWords(), "this node has cluster id") })
	if s.reports("cluster-refounded") || slices.ContainsFunc(foreign, func(n *node) bool { return !resetToJoin.MatchString(n.lastWords()) }) {
		return false
	}
	for _, n := range foreign {
		if o.may(2, "reset node %d for the new cluster", n.ID) && o.command(remedyTimeout, append(strings.Fields(resetToJoin.FindStringSubmatch(n.lastWords())[1]), "--yes")...).ok {
			acted, o.wasReset = true, true
		}
	}
	return acted
}

// acceptOlderDisk serves a node that cannot start without a disk that it has rejected.
func (o *operator) acceptOlderDisk(n *node, words string) bool {
	match := olderDisk.FindStringSubmatch(words)
	if match == nil || !o.may(2, "accept the older disk of node %d", n.ID) {
		return false
	}
	o.command(remedyTimeout, "disk", "accept", match[1])
	return true
}

// moveDiskAside empties the directory that a node's error names, which states that its logs are given up.
func (o *operator) moveDiskAside(n *node, words string) bool {
	match := asideRemedy.FindStringSubmatch(words)
	if match == nil || !slices.Contains(n.paths(""), match[1]) || !o.may(1, "move the contents of %s aside", match[1]) {
		return false
	}
	if err := o.destroy([]*node{n}, func(n *node) error { return wipe(n, match[1]) }); err != nil {
		o.logf("  %v", err)
	}
	o.replaceEmptyDisks(n)
	return true
}

// relocateLostMetadata serves a node whose metadata disk is gone, and whose path has another of its disks now.
func (o *operator) relocateLostMetadata(n *node, words string) bool {
	paths := n.paths("")
	empty := slices.IndexFunc(paths, func(path string) bool { return len(glob(path, "*")) == 0 })
	if !strings.Contains(words, "set metadata.log.dir to an empty directory") || empty < 0 || !o.may(1, "give node %d a new metadata directory", n.ID) {
		return false
	}
	n.settings = append(n.settings, "metadata.log.dir="+paths[empty])
	o.replaceEmptyDisks(n)
	return true
}

// endWait follows what the nodes that wait at startup advise. Every node that can return is running by now, so the last
// fix applies. That for a lost majority is left to lastResort.
func (o *operator) endWait(s status) bool {
	if o.approveAccess(s) {
		return true
	}
	refused := o.filter(func(n *node) bool {
		return n.Running() && strings.Contains(n.lastWords(), discardLastCopies) && o.may(1, "let node %d discard its last copies", n.ID)
	})
	o.halt(refused, (*node).stop)
	for _, n := range refused {
		n.settings = append(n.settings, discardLastCopies)
	}
	for _, p := range s.Findings {
		if p.Kind != "startup-waiting" || len(refused) > 0 {
			continue
		}
		switch fix := p.Fixes[len(p.Fixes)-1]; {
		case fix.Loss == adminwire.ResetLoss && o.may(2, "reset the metadata of the cluster"):
			o.resetCluster(fix)
			return true
		case strings.Contains(fix.When, "gone for good") && o.may(1, "take the removed nodes out of peers"):
			o.dropRemovedPeers()
			return true
		}
	}
	return len(refused) > 0
}

// approveAccess gives nodes the setting that status names. The oracle still checks every user and ACL.
func (o *operator) approveAccess(s status) (acted bool) {
	approve := func(n *node, advice string) {
		if setting := approval.FindString(advice); setting != "" && o.may(1, "restart node %d with %s", n.ID, setting) {
			o.halt([]*node{n}, (*node).stop)
			n.settings, acted = append(n.settings, setting), true
		}
	}
	for _, p := range s.Findings {
		if p.Kind == "startup-waiting" && p.Broker != nil {
			for _, n := range o.selected([]int32{*p.Broker}) {
				approve(n, p.Fixes[0].String())
			}
		}
	}
	return acted
}

func (o *operator) resetCluster(fix adminwire.Fix) {
	o.wasReset = true
	o.halt(o.members(), (*node).stop)
	o.forgetRestarts()
	for _, step := range fix.Steps {
		if step.Action != adminwire.ActionRun {
			continue
		}
		for _, n := range o.selected([]int32{*step.Node}) {
			arguments := slices.Clone(step.Command[1:])
			if at := slices.Index(arguments, adminwire.DataDirs); at >= 0 {
				arguments[at] = n.dataDirs()
			}
			o.command(remedyTimeout, arguments...)
		}
	}
}

func (o *operator) dropRemovedPeers() {
	o.halt(o.members(), (*node).stop)
	o.forgetRestarts()
	for _, n := range o.nodes {
		if n.removed {
			o.unlist(n)
		}
	}
}

// removeAbsent decommissions a node again that restored metadata has brought back, although it is switched off for good.
func (o *operator) removeAbsent(s status) bool {
	for _, p := range s.Findings {
		gone := p.Broker != nil && slices.ContainsFunc(o.nodes, func(n *node) bool { return n.removed && n.ID == *p.Broker })
		for _, match := range printedCommand.FindAllStringSubmatch(fmt.Sprint(p.Fixes), -1) {
			if gone && strings.HasPrefix(match[1], "cluster decommission") && o.may(2, "%s", match[1]) {
				o.command(remedyTimeout, strings.Fields(match[1])...)
				return true
			}
		}
	}
	return false
}

// replaceRemoved provides an empty node for a decommissioned broker that restored metadata still lists. It excuses nothing.
func (o *operator) replaceRemoved(id int32) {
	at := slices.IndexFunc(o.nodes, func(n *node) bool { return n.removed && n.ID == id })
	if at < 0 {
		return
	}
	n := o.nodes[at]
	n.removed, n.settings = false, append(n.settings, discardLastCopies)
	for _, path := range n.paths("") {
		if err := emptyDir(path); err != nil {
			o.logf("  %v", err)
		}
	}
	// The election has to wait for the node.
	maps.DeleteFunc(o.tried, func(remedy string, _ int) bool { return strings.Contains(remedy, "cluster elect") })
}
