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

const unlistedRemedy = "`ringlog cluster logs list` shows them. Serve them again with `ringlog cluster logs adopt TOPIC`, or delete them with `ringlog cluster logs drop TOPIC`."

// metadataConflicts returns one problem for each such node, however many brokers report it.
func metadataConflicts(f *Facts) (found []Problem) {
	var all []features.MetadataConflict
	for _, b := range f.Brokers {
		all = append(all, b.MetadataConflicts...)
	}
	if len(all) == 0 {
		return nil
	}
	slices.SortStableFunc(all, func(a, b features.MetadataConflict) int { return cmp.Compare(a.NodeID, b.NodeID) })
	all = slices.CompactFunc(all, func(a, b features.MetadataConflict) bool { return a.NodeID == b.NodeID })
	newest := slices.MaxFunc(all, func(a, b features.MetadataConflict) int {
		return cmp.Or(cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.Index, b.Index))
	})
	for _, c := range all {
		found = append(found, Problem{
			Broker:  &c.NodeID,
			Summary: fmt.Sprintf("node %d holds metadata changes that the quorum lacks (%s), and serves nothing", c.NodeID, c.Summary),
			Remedy: fmt.Sprintf("The quorum was probably restored, and does not enforce these changes; its brokers pause expiry. On the node's host, `ringlog cluster metadata show --data-dir %[1]s` lists them. "+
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
