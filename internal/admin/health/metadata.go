package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ringlog/internal/base/features"
)

// MetadataConflict is the kind of a node that stays out of its cluster to keep metadata changes that the quorum lacks.
const MetadataConflict Kind = "metadata-conflict"

const unlistedRemedy = "`ringlog cluster logs list` shows them. Serve them again with `ringlog cluster logs adopt TOPIC` (add `--as NAME` if the topic exists), or delete them with `ringlog cluster logs drop TOPIC`."

var (
	metadataReplacedRule = Rule{Kind: "metadata-replaced", Severity: Critical, Unhealthy: true, problems: func(f *Facts) []Problem { return replacedMetadata(f, false) }}
	metadataChangedRule  = Rule{Kind: "metadata-changed", Severity: Warning, problems: func(f *Facts) []Problem { return replacedMetadata(f, true) }}

	splitRule = Rule{Kind: "cluster-split", Severity: Critical, Unhealthy: true, cluster: split,
		remedy: "One side was recovered, and the other has returned or was restored. Both accept writes, at the same offsets. Decide which side to keep. " +
			"Stop all nodes of the other and back up their directories, run `ringlog cluster recover --data-dir DIRECTORY --join` on each, and start them. They keep their logs, and set aside the records that differ as salvage, which is bounded: replay it soon."}
	unregisteredRule = Rule{Kind: "node-unregistered", Severity: Warning, cluster: unregistered,
		remedy: "Their logs say what they wait for. Until they start, `ringlog cluster logs list` lacks their logs. Remove one that is gone for good with `ringlog cluster decommission ID`."}
	refoundedRule = Rule{Kind: "cluster-refounded", Severity: Critical, Unhealthy: true, cluster: refounded,
		remedy: "Voters that started without their disks have probably founded one of the two clusters. If `ringlog topic list` shows that this one has your data, stop those nodes and move their data directories aside. " +
			"If not, stop all nodes, and mount the disks if they exist. Otherwise move this cluster's data directories aside, run `ringlog cluster recover --data-dir DIRECTORY` on one of those nodes " +
			"and the same with `--join` on the others, and start all nodes with the recovered one in their peers."}
)

func split(f *Facts) []string {
	var ids []int32
	for _, b := range f.Brokers {
		for _, s := range b.Strangers {
			if s.Split {
				ids = append(ids, s.NodeID)
			}
		}
	}
	if len(ids) == 0 {
		return nil
	}
	slices.Sort(ids)
	return []string{fmt.Sprintf("nodes %v serve another generation of this cluster, with a quorum of their own", slices.Compact(ids))}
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
	var all []features.Stranger
	var ids []int32
	for _, b := range f.Brokers {
		for _, s := range b.Strangers {
			if !s.Split {
				all, ids = append(all, s), append(ids, s.NodeID)
			}
		}
	}
	if len(all) == 0 {
		return nil
	}
	slices.Sort(ids)
	first := slices.MinFunc(all, func(a, b features.Stranger) int {
		return cmp.Or(cmp.Compare(a.NodeID, b.NodeID), cmp.Compare(a.Voter, b.Voter))
	})
	return []string{fmt.Sprintf("nodes %v belong to another cluster with the same voters: node %d at %s takes node %d for a voter of cluster %s",
		slices.Compact(ids), first.NodeID, first.Address, first.Voter, first.ClusterID)}
}

// metadataReports returns one report for each node, however many brokers have it.
func metadataReports(f *Facts, replaced bool) (all []features.MetadataConflict) {
	for _, b := range f.Brokers {
		all = append(all, b.MetadataConflicts...)
	}
	all = slices.DeleteFunc(all, func(c features.MetadataConflict) bool { return c.Replaced != replaced })
	slices.SortStableFunc(all, func(a, b features.MetadataConflict) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return slices.CompactFunc(all, func(a, b features.MetadataConflict) bool { return a.NodeID == b.NodeID })
}

func replacedMetadata(f *Facts, minor bool) (found []Problem) {
	for _, c := range metadataReports(f, true) {
		if c.Minor != minor {
			continue
		}
		found = append(found, Problem{
			Broker:  &c.NodeID,
			Summary: fmt.Sprintf("node %d was away while the metadata changed (%s), and cannot tell which side is newer", c.NodeID, c.Summary),
			Remedy: fmt.Sprintf("The quorum's side applies. On the node's host, `ringlog cluster metadata show --data-dir %[1]s` lists both. If the quorum was restored, repeat the lost changes. "+
				"Then acknowledge with `ringlog cluster metadata discard --data-dir %[1]s --yes`.", shellWord(c.Directory)),
		})
	}
	return found
}

func metadataConflicts(f *Facts) (found []Problem) {
	all := metadataReports(f, false)
	if len(all) == 0 {
		return nil
	}
	newest := slices.MaxFunc(all, func(a, b features.MetadataConflict) int {
		return cmp.Or(cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.Index, b.Index))
	})
	for _, c := range all {
		found = append(found, Problem{
			Broker:  &c.NodeID,
			Summary: fmt.Sprintf("node %d holds metadata changes that the quorum lacks (%s), and serves nothing", c.NodeID, c.Summary),
			Remedy: fmt.Sprintf("The quorum was probably restored, and lacks these changes; its brokers pause expiry and deny the access that the changes took away. On the node's host, `ringlog cluster metadata show --data-dir %[1]s` lists them. "+
				"To keep them, stop all nodes, run `ringlog cluster recover --data-dir %[3]s` on node %[2]d and `ringlog cluster recover --join --data-dir DIRECTORY` on every other node, and start all nodes. "+
				"To give them up, run `ringlog cluster metadata discard --data-dir %[1]s --yes`.", shellWord(c.Directory), newest.NodeID, shellWord(newest.Directory)),
		})
	}
	return found
}

// shellWord quotes a path if a shell would split or expand it.
func shellWord(path string) string {
	if !strings.ContainsAny(path, " \t\n'\"\\$`*?[]{}()<>|&;!#~") {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}
