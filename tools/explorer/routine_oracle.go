package main

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// place is where deleted records can remain.
type place int

const (
	onDisks place = iota + 1
	inRemoteStore
)

// exception is a row of the table of warnings and holds in docs/fault-model.md.
type exception struct {
	after func(Plan) bool // whether a history has the events that the row names
	holds place           // where deleted records may remain while status shows the warning
}

func upgrades(p Plan) bool { return mixedRelease(p.Deployment) }

// exceptions has the warnings that a routine history may end with, by their kind in `cluster status`.
var exceptions = map[string]exception{
	"tier-objects-held": {func(p Plan) bool { return p.has(Reboot) || p.has(ColdCopy) || upgrades(p) }, inRemoteStore},
	"upgrade-pending":   {after: upgrades},
}

// noteExits reports the nodes of a routine history that have exited by themselves, before a step starts them again.
func (r *run) noteExits() {
	for _, n := range r.filter(func(n *node) bool { return r.plan.Routine && n.launched && !n.Running() }) {
		r.findings = append(r.findings, Finding{Stuck, fmt.Sprintf("node %d exits with %q", n.ID, oneLine(n.lastWords()))})
		n.launched = false
	}
}

// judgeRoutine reports the warnings and the deleted records that no exception covers.
func (r *run) judgeRoutine(s status, end ending) []Finding {
	details, held := map[Class][]string{}, map[place]bool{}
	for _, p := range s.Findings {
		if e, listed := exceptions[p.Kind]; listed && e.after(r.plan) {
			held[e.holds] = true
		} else {
			details[Warned] = append(details[Warned], p.Kind+": "+oneLine(p.Summary))
		}
	}
	for at, m := range end.served {
		if e := r.ledger.entries[m]; e.trimmed && e.offset == at.offset {
			details[Retained] = append(details[Retained], fmt.Sprintf("%v serves the trimmed offset %d", at.partition, at.offset))
		}
	}
	deleted := func(e entry) bool {
		return end.exists != nil && r.plan.topic(e.topic).Name != "" && !end.exists[e.topic]
	}
	var paths []string
	for _, n := range r.members() {
		if paths = append(paths, trimmedSegments(n, end)...); !held[onDisks] {
			paths = append(paths, r.filesWithOnly(n.dir, deleted)...)
		}
	}
	if !held[inRemoteStore] {
		paths = append(paths, r.filesWithOnly(filepath.Join(r.dir, remoteDir), func(e entry) bool {
			first, marked := end.served[position{e.partition, end.starts[e.partition]}] // otherwise its segment cannot be recognized
			return deleted(e) || e.trimmed && marked && !r.ledger.entries[first].trimmed
		})...)
	}
	for _, path := range paths {
		details[Retained] = append(details[Retained], strings.TrimPrefix(path, r.dir+"/"))
	}
	return summarize(details)
}

// filesWithOnly returns the files that have marks, all of which match. It leaves out a shard's journal and staging
// file, which are rings that keep stale bytes until they are overwritten.
func (r *run) filesWithOnly(dir string, match func(entry) bool) (paths []string) {
	_ = filepath.WalkDir(dir, func(path string, file fs.DirEntry, err error) error {
		if err != nil || file.IsDir() || strings.HasPrefix(file.Name(), "shard-") && slices.Contains([]string{".journal", ".stage"}, filepath.Ext(path)) {
			return nil // a running broker may have removed it
		}
		found := map[bool]bool{}
		eachMark(usedPart(path), func(m mark, _ int) { found[match(r.ledger.entries[m])] = true })
		if found[true] && !found[false] {
			paths = append(paths, path)
		}
		return nil
	})
	return paths
}

// trimmedSegments returns a node's segments that end before the start of their partition.
func trimmedSegments(n *node, end ending) (paths []string) {
	for p, start := range end.starts {
		for _, log := range logsOf(filepath.Join(n.dir, "*"), p) {
			segments := glob(log, "*.log")
			for i := 1; i < len(segments) && start > 0; i++ {
				name, _, _ := strings.Cut(filepath.Base(segments[i]), ".")
				if base, err := strconv.ParseInt(name, 10, 64); err == nil && base <= start {
					paths = append(paths, segments[i-1])
				}
			}
		}
	}
	return paths
}
