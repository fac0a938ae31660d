package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/cluster/metadiff"
	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// Below feature level 3, metadata has no revisions, so a node cannot tell a quorum that has moved on from one that was
// restored. It takes the quorum's snapshot without waiting, keeps a copy of its own, and records the differences that may
// be losses in nodedir.Replaced. Status reports them until the operator acknowledges them, which removes the file.

const (
	// replacedInterval is the pause between the checks for an acknowledgement.
	replacedInterval = time.Second
	// recordedDifferencesMax bounds the differences that unacknowledged replacements add to the first one's, and
	// loggedDifferencesMax those that one event logs.
	recordedDifferencesMax, loggedDifferencesMax = 100_000, 100
)

// replaced is what status says about nodedir.Replaced.
type replaced struct {
	sync.Mutex // also orders the file's writes
	report     atomic.Pointer[adminwire.MetadataConflict]
}

func possibleLosses(own, snapshot *meta.Image) []MetadataDifference {
	return slices.DeleteFunc(metadiff.Compare(own, snapshot), func(d MetadataDifference) bool { return !d.MayBeLoss() })
}

// findReplaced returns what a snapshot changes of metadata without revisions, or nil if the operator need not know.
func findReplaced(nodeID int32, own, snapshot *meta.Image) *MetadataConflict {
	differences := possibleLosses(own, snapshot)
	if !slices.ContainsFunc(differences, func(d MetadataDifference) bool { return d.Kind != metadiff.Topic }) { // a lost topic leaves unlisted logs
		return nil
	}
	minor := !slices.ContainsFunc(differences, decidesAccessOrRetention)
	return &MetadataConflict{NodeID: nodeID, State: stateOf(own), QuorumChanged: true, Differences: differences, Minor: minor}
}

func decidesAccessOrRetention(d MetadataDifference) bool {
	name, _, _ := strings.Cut(d.Name, " ")
	guards := func(word string) bool { return strings.Contains(name, word) }
	return d.Kind == metadiff.ACL || d.Kind == metadiff.DenyACL || d.Kind == metadiff.User || d.Kind == metadiff.Token ||
		d.Kind == metadiff.Setting && slices.ContainsFunc([]string{"retention", "cleanup", "compaction", "remote.", "max.connections"}, guards)
}

// include adds an earlier replacement that is still unacknowledged.
func (c *MetadataConflict) include(earlier MetadataConflict) {
	known := make(map[MetadataDifference]bool)
	for _, d := range earlier.Differences {
		known[d] = true
	}
	added := slices.DeleteFunc(c.Differences, func(d MetadataDifference) bool { return known[d] })
	added = added[:min(len(added), max(recordedDifferencesMax-len(earlier.Differences), 0))]
	c.Differences, c.Copies, c.Minor = append(earlier.Differences, added...), earlier.Copies, c.Minor && earlier.Minor
}

// prepareForSnapshot is raftctl.Options.Replacing. Nothing shows that the snapshot continues own, so its deletions
// remove no log. Catching up is routine, however, and status only warns unless there is evidence of a restore.
func (g *metadataGuard) prepareForSnapshot(own, snapshot *meta.Image, keep func() (string, error)) error {
	return g.dir.Write(func(dir string) error {
		deleted, unexplained := missedDeletions(g.config.nodeID, own, snapshot)
		if err := g.foreign.add(dir, snapshot, append(foreignDeletions(own, snapshot, false), deleted...)); err != nil {
			return err
		}
		if err := g.leftOver.add(dir, deleted); err != nil {
			return err
		}
		return g.recordReplaced(own, snapshot, !unexplained, keep)
	})
}

// recordReplaced precedes the replacement of metadata without revisions. routine says that nothing points to a restore.
func (g *metadataGuard) recordReplaced(own, snapshot *meta.Image, routine bool, keep func() (string, error)) error {
	g.logDifferences("metadata changed while this node was away; if the quorum was restored meanwhile, the earlier state may be the newer one", possibleLosses(own, snapshot))
	c, dir := findReplaced(g.config.nodeID, own, snapshot), g.config.DataDir
	if c == nil {
		return nil
	}
	c.Minor = c.Minor || routine
	g.replaced.Lock()
	defer g.replaced.Unlock()
	earlier, err := readConflict(dir, nodedir.Replaced)
	if err == nil {
		c.include(earlier)
	} else if !errors.Is(err, ErrNoConflict) {
		return err
	}
	if earlier.State != c.State { // otherwise a crash has interrupted this replacement
		path, err := keep()
		if err != nil {
			return err
		}
		c.Copies = slices.Compact(append(c.Copies, filepath.Base(path)))
	}
	if err := c.write(dir); err != nil {
		return err
	}
	g.publishReplaced(*c)
	return nil
}

// loadReplaced resumes the report of an earlier run.
func (g *metadataGuard) loadReplaced() error {
	g.replaced.Lock()
	defer g.replaced.Unlock()
	c, err := readConflict(g.config.DataDir, nodedir.Replaced)
	if errors.Is(err, ErrNoConflict) {
		return nil
	} else if err != nil {
		return fmt.Errorf("%w; it lists access rules and settings that the quorum has replaced, so check those, then remove it from %s", err, g.config.DataDir)
	}
	g.publishReplaced(c)
	return nil
}

// publishReplaced REQUIRES: g.replaced is locked.
func (g *metadataGuard) publishReplaced(c MetadataConflict) {
	dir, _ := filepath.Abs(g.config.DataDir) // only for the remedy
	g.replaced.report.Store(&adminwire.MetadataConflict{NodeID: c.NodeID, Directory: dir, Summary: metadiff.Summarize(c.Differences), Replaced: true, Minor: c.Minor})
}

// watchReplaced repeats the report to the other nodes, because status cannot ask a dedicated controller, and retracts it
// once it is acknowledged.
func (g *metadataGuard) watchReplaced() {
	var reported int64 // this node's epoch at the last report, which a registration ends
	for round := 0; ; round++ {
		if report := g.replaced.report.Load(); report != nil {
			if g.replacedIsAcknowledged() {
				report, round = &adminwire.MetadataConflict{Replaced: true}, 0
			}
			image := g.controller.Image()
			if self, registered := image.Node(g.config.nodeID); registered && (self.Epoch != reported || round%int(holdInterval/replacedInterval) == 0) {
				reported = self.Epoch
				g.cluster.ReportConflict(context.Background(), image, *report, meta.Withdrawal{})
			}
		}
		select {
		case <-g.life.stopping:
			return
		case <-time.After(replacedInterval):
		}
	}
}

func (g *metadataGuard) replacedIsAcknowledged() bool {
	g.replaced.Lock()
	defer g.replaced.Unlock()
	if _, err := os.Stat(filepath.Join(g.config.DataDir, nodedir.Replaced)); !errors.Is(err, fs.ErrNotExist) || !g.dir.Mounted() {
		return false
	}
	g.replaced.report.Store(nil)
	return true
}

// metadataReports returns what the other nodes have reported, and this node's own replacement.
func (g *metadataGuard) metadataReports() []adminwire.MetadataConflict {
	reports := append(g.cluster.Conflicts(), g.cluster.Replacements()...)
	if own := g.replaced.report.Load(); own != nil {
		reports = append(reports, *own)
	}
	return reports
}

// noteReplacedMetadata logs what catching up has removed from the stored metadata, where ordinary operation and a restored
// quorum look alike. It runs once the metadata is current.
func (g *metadataGuard) noteReplacedMetadata() {
	stored, committed, current := g.found.stored, g.found.storedCommitted, g.controller.Image()
	if g.found.storedCommitted = nil; stored == nil || !stored.Clustered() || g.found.rejoining {
		return
	}
	if g.found.unverified = !stored.HasRevisions() && g.controller.Status().FirstIndex > stored.Index+1; g.found.unverified {
		return // see recordReplaced
	}
	g.logDifferences("the quorum lacks a metadata change that was in flight when this node stopped; if the quorum was restored, it may have been acknowledged",
		droppedInFlight(stored, committed, current))
}

// droppedInFlight returns what the uncommitted end of a node's log changed, unless the current metadata has it.
func droppedInFlight(stored, committed, current *meta.Image) []MetadataDifference {
	if stored.Revision() == committed.Revision() || !current.LacksChangesOf(stored) {
		return nil
	}
	return metadiff.Compare(stored, committed)
}

func (g *metadataGuard) logDifferences(event string, differences []MetadataDifference) {
	if len(differences) == 0 {
		return
	}
	var items []string
	for _, d := range differences[:min(len(differences), loggedDifferencesMax)] {
		items = append(items, fmt.Sprintf("%s %s: node [%s], quorum [%s]", d.Kind, d.Name, d.Node, d.Quorum))
	}
	g.config.Logger.Warn(event, "differences", metadiff.Summarize(differences), "items", items)
}
