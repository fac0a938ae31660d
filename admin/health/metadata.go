package health

import (
	"cmp"
	"fmt"
	"slices"

	"ringlog/internal/adminwire"
)

// MetadataConflict is the kind of a node that stays out of its cluster to keep metadata changes that the quorum lacks.
const MetadataConflict Kind = "metadata-conflict"

const unlistedRemedy = "Once the broker is in sync, list them with `ringlog cluster logs list`, then adopt or drop them."

var (
	metadataReplacedRule = Rule{Kind: "metadata-replaced", Severity: Critical, Unhealthy: true, doc: "operating/recovery.md#replaced-metadata", problems: func(f *Facts) []Problem { return replacedMetadata(f, false) }}
	metadataChangedRule  = Rule{Kind: "metadata-changed", Severity: Warning, doc: "operating/recovery.md#replaced-metadata", problems: func(f *Facts) []Problem { return replacedMetadata(f, true) }}

	splitRule = Rule{Kind: "cluster-split", Severity: Critical, Unhealthy: true, doc: "operating/recovery.md#what-recover-changes", cluster: split, fixes: splitFixes,
		remedy: "Stop and back up all nodes of the side that you give up, run `ringlog cluster recover --data-dir DATA_DIR --join` on each, and start them."}
	unregisteredRule = Rule{Kind: "node-unregistered", Severity: Warning, doc: "operating/troubleshooting.md#nodes", cluster: unregistered,
		remedy: "Read in their logs what they wait for, or remove one that is gone for good with `ringlog cluster decommission ID`."}
	refoundedRule = Rule{Kind: "cluster-refounded", Severity: Critical, Unhealthy: true, doc: "operating/recovery.md#a-cluster-that-was-founded-again", cluster: refounded, fixes: refoundedFixes,
		remedy: "Check the voters' mounts, and with `ringlog topic list` whether this cluster has your data, then follow the runbook to keep one of the two."}
)

// strangers returns the nodes of another generation, or those of another cluster.
func strangers(f *Facts, split bool) (ids []int32) {
	for _, b := range f.Brokers {
		for _, s := range b.Strangers {
			if s.Split == split {
				ids = append(ids, s.NodeID)
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func split(f *Facts) []string {
	ids := strangers(f, true)
	return []string{when(len(ids) > 0, "nodes %v serve another generation of this cluster, with a quorum of their own", ids)}
}

func splitFixes(s subject) []fix {
	ids := strangers(s.Facts, true)
	return []fix{lossy("you keep this side", "nothing at once: the other side's records become salvage, within its limits, and its nodes wait for you if their metadata is newer",
		slices.Concat(each(adminwire.ActionStop, ids), []step{manual("back them up")}, joinEach(ids), each(adminwire.ActionStart, ids))...)}
}

func refoundedFixes(s subject) []fix {
	ids := strangers(s.Facts, false)
	all := s.nodes(ids...)
	aside := manual("move their data directories aside")
	recovery := run("cluster", "recover", "--data-dir", adminwire.DataDirs).On(ids[0])
	return []fix{
		lossless("the voters started without their disks, and this cluster has no records yet", slices.Concat(each(adminwire.ActionStop, all),
			[]step{manual("mount the disks")}, each(adminwire.ActionStart, all))...),
		lossy("this cluster has your data", "all that the other cluster has, unless you export it from the moved directories",
			slices.Concat(each(adminwire.ActionStop, ids), []step{aside}, each(adminwire.ActionStart, ids))...),
		lossy("the other one has", "all that this cluster has, unless you export it from the moved directories",
			slices.Concat(each(adminwire.ActionStop, all), []step{manual("move this cluster's data directories aside"), recovery}, joinEach(ids[1:]), each(adminwire.ActionStart, all))...),
	}
}

func unregistered(f *Facts) []string {
	var ids []int32
	for _, b := range f.Brokers {
		ids = append(ids, b.Unregistered...)
	}
	if slices.Sort(ids); len(ids) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("nodes %v have joined the cluster but not finished their startup", slices.Compact(ids))}
}

func refounded(f *Facts) []string {
	var all []adminwire.Stranger
	for _, b := range f.Brokers {
		for _, s := range b.Strangers {
			if !s.Split {
				all = append(all, s)
			}
		}
	}
	if len(all) == 0 {
		return nil
	}
	first := slices.MinFunc(all, func(a, b adminwire.Stranger) int {
		return cmp.Or(cmp.Compare(a.NodeID, b.NodeID), cmp.Compare(a.Voter, b.Voter))
	})
	return []string{fmt.Sprintf("nodes %v belong to another cluster with the same voters: node %d at %s takes node %d for a voter of cluster %s",
		strangers(f, false), first.NodeID, first.Address, first.Voter, first.ClusterID)}
}

// metadataReports returns one report for each node, however many brokers have it.
func metadataReports(f *Facts, replaced bool) (all []adminwire.MetadataConflict) {
	for _, b := range f.Brokers {
		all = append(all, b.MetadataConflicts...)
	}
	all = slices.DeleteFunc(all, func(c adminwire.MetadataConflict) bool { return c.Replaced != replaced })
	slices.SortStableFunc(all, func(a, b adminwire.MetadataConflict) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return slices.CompactFunc(all, func(a, b adminwire.MetadataConflict) bool { return a.NodeID == b.NodeID })
}

func replacedMetadata(f *Facts, minor bool) (found []Problem) {
	for _, c := range metadataReports(f, true) {
		if c.Minor != minor {
			continue
		}
		found = append(found, Problem{
			Broker:  &c.NodeID,
			Summary: fmt.Sprintf("node %d was away while the metadata changed (%s), and cannot tell which side is newer", c.NodeID, c.Summary),
			Remedy:  fmt.Sprintf("If the quorum was restored, repeat the changes that `ringlog cluster metadata discard --data-dir %s` lists on the node's host before you confirm it.", shellWord(c.Directory)),
			Fixes:   []fix{discardMetadata(c, "you have repeated any change that the quorum lacks")},
		})
	}
	return found
}

func metadataConflicts(f *Facts) (found []Problem) {
	all := metadataReports(f, false)
	var held []int32
	for _, c := range all {
		if held = append(held, c.NodeID); f.discarded(c) {
			found = append(found, discardedConflict(c))
		}
	}
	if all = slices.DeleteFunc(all, f.discarded); len(all) == 0 {
		return found
	}
	newest := slices.MaxFunc(all, func(a, b adminwire.MetadataConflict) int {
		return cmp.Or(cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.Index, b.Index))
	})
	nodes := f.nodes(held...)
	others := slices.DeleteFunc(slices.Clone(nodes), func(id int32) bool { return id == newest.NodeID })
	recovery := run("cluster", "recover", "--data-dir", newest.Directory).On(newest.NodeID)
	keep := lossless("you keep the changes", slices.Concat(each(adminwire.ActionStop, nodes),
		[]step{exportStopped, recovery}, joinEach(others), each(adminwire.ActionStart, nodes))...)
	if f.SeedsOnly {
		keep.Steps = []step{manual("stop all nodes"), exportStopped, recovery, manual("run ringlog cluster recover --join on every other node, and start all nodes")}
	}
	for _, c := range all {
		discard := discardMetadata(c, "you give the changes up")
		discard.Steps = []step{exportUnreplicated(c.NodeID), discard.Steps[0], step{Action: adminwire.ActionStart, Note: "if it is stopped"}.On(c.NodeID)}
		found = append(found, Problem{
			Broker:  &c.NodeID,
			Summary: fmt.Sprintf("node %d holds metadata changes that the quorum lacks (%s), and serves nothing", c.NodeID, c.Summary),
			Remedy:  fmt.Sprintf("List the changes with `ringlog cluster metadata show --data-dir %s` on node %d, save its acks=1 records, then recover from that node to keep the changes, or discard them.", shellWord(newest.Directory), newest.NodeID),
			Fixes:   []fix{keep, discard},
		})
	}
	return found
}

// discarded asks every broker, because the node says so only once.
func (f *Facts) discarded(c adminwire.MetadataConflict) bool {
	return slices.ContainsFunc(f.Brokers, func(b Broker) bool {
		return slices.ContainsFunc(b.MetadataConflicts, func(r adminwire.MetadataConflict) bool {
			return r.Discarded && r.NodeID == c.NodeID && r.Revision == c.Revision && r.Index == c.Index
		})
	})
}

func discardedConflict(c adminwire.MetadataConflict) Problem {
	steps := append([]step{manual("fix the error at the end of the node's log").On(c.NodeID)}, each(adminwire.ActionStart, []int32{c.NodeID})...)
	return Problem{
		Broker:  &c.NodeID,
		Summary: fmt.Sprintf("node %d could not rejoin after its metadata changes were discarded (%s)", c.NodeID, c.Summary),
		Remedy:  "Fix the error at the end of its log, check its host with `ringlog doctor`, and start it.",
		Fixes:   []fix{lossless("", steps...)},
	}
}

func discardMetadata(c adminwire.MetadataConflict, when string) fix {
	return lossy(when, fmt.Sprintf("the metadata that only node %d has (%s)", c.NodeID, c.Summary),
		run("cluster", "metadata", "discard", "--data-dir", c.Directory, "--yes").On(c.NodeID))
}

var shellWord = adminwire.ShellWord
