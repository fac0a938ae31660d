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

// exception is a row of the table of warnings and holds in docs/operating/fault-model.md.
type exception struct {
	after func(*run) bool // whether a history has the events that the row names
	holds place           // where deleted records may remain while status shows the warning
	fails bool            // status fails
}

// exceptions has the warnings that a routine history may end with, by their kind in `cluster status`.
var exceptions = map[string]exception{
	"tier-deletion-delayed": {after: (*run).resemblesClone, holds: inRemoteStore},
	"tier-objects-held":     {after: func(r *run) bool { return r.plan.has(ColdCopy) || r.plan.has(Readdress) }, holds: inRemoteStore},
	"upgrade-pending":       {after: (*run).upgrades},
	"salvage-accepted":      {after: func(r *run) bool { return slices.ContainsFunc(r.ledger.entries, entry.dropped) }},
	"records-salvaged": {after: func(r *run) bool {
		return slices.ContainsFunc(r.ledger.entries, func(e entry) bool { return e.dropped() && e.inSync < 3 })
	}, fails: true},
	"batches-kept":    {after: never}, // no history cuts the power
	"expiry-paused":   {after: never}, // no history lasts an hour
	"replica-slow":    {after: never}, // no history has heavy reads or a distant link
	"retention-held":  {after: never}, // no history replaces a configuration file
	"startup-waiting": {after: never}, // all voters run in the end
}

func never(*run) bool { return false }

func (r *run) upgrades() bool { return mixedRelease(r.plan.Deployment) }

func (r *run) resemblesClone() bool {
	return r.plan.has(Reboot) || r.plan.has(Readdress) || r.upgrades() || r.unknownToStore
}

// noteUnknownToStore precedes a startup. Only its marker in a claimed store shows that a broker is no clone.
func (r *run) noteUnknownToStore(n *node) {
	stored := func(name string) bool { return len(glob(r.dir, remoteDir, "*", "owner", name)) > 0 }
	if n.isBroker() && !n.Running() && stored("*") && !stored(fmt.Sprintf("mount-%d-*", n.ID)) {
		r.unknownToStore = true
	}
}

// dropped reports whether a write was neither acknowledged with acks=all nor served.
func (e entry) dropped() bool { return !e.committed && e.partition != metadataLog }

func (r *run) excepts(p problem) bool {
	e, listed := exceptions[p.Kind]
	return r.plan.Routine && listed && e.fails == p.Unhealthy && e.after(r)
}

// failsOnlyByException reports whether a failed status counts as a successful one.
func (r *run) failsOnlyByException(s status) bool {
	failures := slices.DeleteFunc(slices.Clone(s.Findings), func(p problem) bool { return !p.Unhealthy })
	return len(failures) > 0 && len(slices.DeleteFunc(failures, r.excepts)) == 0
}

// noteExits reports the nodes of a routine history that have exited by themselves, before a step starts them again.
func (r *run) noteExits() {
	for _, n := range r.filter(func(n *node) bool { return r.plan.Routine && n.launched && !n.Running() }) {
		r.findings = append(r.findings, finding{stuck, fmt.Sprintf("node %d exits with %q", n.ID, oneLine(n.lastWords()))})
		n.launched = false
	}
}

// judgeRoutine reports the warnings and the deleted records that no exception covers.
func (r *run) judgeRoutine(s status, end ending) []finding {
	details, held := map[class][]string{}, map[place]bool{}
	for _, p := range s.Findings {
		if r.excepts(p) {
			held[exceptions[p.Kind].holds] = true
			r.logf("listed in the fault model: %s", p.Kind)
		} else {
			details[warned] = append(details[warned], p.Kind+": "+oneLine(p.Summary))
		}
	}
	for at, m := range end.served {
		if e := r.ledger.entries[m]; e.trimmed && e.offset == at.offset {
			details[retained] = append(details[retained], fmt.Sprintf("%v serves the trimmed offset %d", at.partition, at.offset))
		}
	}
	ofDeletedTopic := func(found []entry) bool {
		return end.exists != nil && slices.ContainsFunc(found, func(e entry) bool { return r.plan.topic(e.topic).Name != "" && !end.exists[e.topic] })
	}
	// The segment with a partition's first offset stays. Only a mark at that offset tells it from the earlier ones.
	mayStay := func(e entry) bool {
		first, marked := end.served[position{e.partition, end.starts[e.partition]}]
		return !e.trimmed || !marked || r.ledger.entries[first].trimmed
	}
	var paths []string
	for _, n := range r.members() {
		paths = append(paths, trimmedSegments(n, end)...)
		if !held[onDisks] {
			paths = append(paths, r.filesWith(n.dir, ofDeletedTopic)...)
		}
	}
	if !held[inRemoteStore] {
		paths = append(paths, r.filesWith(filepath.Join(r.dir, remoteDir), func(found []entry) bool {
			return ofDeletedTopic(found) || !slices.ContainsFunc(found, mayStay)
		})...)
	}
	for _, path := range paths {
		details[retained] = append(details[retained], strings.TrimPrefix(path, r.dir+"/"))
	}
	return summarize(details)
}

// filesWith returns the files that have marks, if their entries match. It leaves out a shard's journal and staging
// file, which are rings that keep stale bytes until they are overwritten.
func (r *run) filesWith(dir string, match func([]entry) bool) (paths []string) {
	_ = filepath.WalkDir(dir, func(path string, file fs.DirEntry, err error) error {
		if err != nil || file.IsDir() || strings.HasPrefix(file.Name(), "shard-") && slices.Contains([]string{".journal", ".stage"}, filepath.Ext(path)) {
			return nil // a running broker may have removed it
		}
		var found []entry
		eachMark(usedPart(path), func(m mark, _ int) { found = append(found, r.ledger.entries[m]) })
		if len(found) > 0 && match(found) {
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
