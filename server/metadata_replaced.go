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

	"ringlog/internal/base/features"
	"ringlog/internal/cluster/metadiff"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

const (
	// replacedInterval is the pause between the checks for that.
	replacedInterval = time.Second
	// recordedDifferencesMax bounds the differences that unacknowledged replacements add to the first one's, and
	// loggedDifferencesMax those that one event logs.
	recordedDifferencesMax, loggedDifferencesMax = 100_000, 100
)

// replaced is what status says about nodedir.Replaced.
type replaced struct {
	sync.Mutex // also orders the file's writes
	report     atomic.Pointer[features.MetadataConflict]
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
func (s *Server) prepareForSnapshot(own, snapshot *meta.Image, keep func() (string, error)) error {
	return s.lock.Write(func(dir string) error {
		deleted, unexplained := missedDeletions(s.config.nodeID, own, snapshot)
		if err := s.foreign.add(dir, snapshot, append(foreignDeletions(own, snapshot, false), deleted...)); err != nil {
			return err
		}
		if err := s.leftOver.add(dir, deleted); err != nil {
			return err
		}
		return s.recordReplaced(own, snapshot, !unexplained, keep)
	})
}

// recordReplaced precedes the replacement of metadata without revisions. routine says that nothing points to a restore.
func (s *Server) recordReplaced(own, snapshot *meta.Image, routine bool, keep func() (string, error)) error {
	s.logDifferences("metadata changed while this node was away; if the quorum was restored meanwhile, the earlier state may be the newer one", possibleLosses(own, snapshot))
	c, dir := findReplaced(s.config.nodeID, own, snapshot), s.config.DataDir
	if c == nil {
		return nil
	}
	c.Minor = c.Minor || routine
	s.replaced.Lock()
	defer s.replaced.Unlock()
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
	s.publishReplaced(*c)
	return nil
}

// loadReplaced resumes the report of an earlier run.
func (s *Server) loadReplaced() error {
	s.replaced.Lock()
	defer s.replaced.Unlock()
	c, err := readConflict(s.config.DataDir, nodedir.Replaced)
	if errors.Is(err, ErrNoConflict) {
		return nil
	} else if err != nil {
		return fmt.Errorf("%w; it lists access rules and settings that the quorum has replaced, so check those, then remove it from %s", err, s.config.DataDir)
	}
	s.publishReplaced(c)
	return nil
}

// publishReplaced REQUIRES: s.replaced is locked.
func (s *Server) publishReplaced(c MetadataConflict) {
	dir, _ := filepath.Abs(s.config.DataDir) // only for the remedy
	s.replaced.report.Store(&features.MetadataConflict{NodeID: c.NodeID, Directory: dir, Summary: metadiff.Summarize(c.Differences), Replaced: true, Minor: c.Minor})
}

// watchReplaced repeats the report to the other nodes, because status cannot ask a dedicated controller, and retracts it
// once it is acknowledged.
func (s *Server) watchReplaced() {
	var reported int64 // this node's epoch at the last report, which a registration ends
	for round := 0; ; round++ {
		if report := s.replaced.report.Load(); report != nil {
			if s.replacedIsAcknowledged() {
				report, round = &features.MetadataConflict{Replaced: true}, 0
			}
			image := s.controller.Image()
			if self, registered := image.Node(s.config.nodeID); registered && (self.Epoch != reported || round%int(holdInterval/replacedInterval) == 0) {
				reported = self.Epoch
				s.cluster.ReportConflict(context.Background(), image, *report, meta.Withdrawal{})
			}
		}
		select {
		case <-s.stopping:
			return
		case <-time.After(replacedInterval):
		}
	}
}

func (s *Server) replacedIsAcknowledged() bool {
	s.replaced.Lock()
	defer s.replaced.Unlock()
	if _, err := os.Stat(filepath.Join(s.config.DataDir, nodedir.Replaced)); !errors.Is(err, fs.ErrNotExist) || !s.lock.Mounted() {
		return false
	}
	s.replaced.report.Store(nil)
	return true
}

// metadataReports returns what the other nodes have reported, and this node's own replacement.
func (s *Server) metadataReports() []features.MetadataConflict {
	reports := append(s.cluster.Conflicts(), s.cluster.Replacements()...)
	if own := s.replaced.report.Load(); own != nil {
		reports = append(reports, *own)
	}
	return reports
}

// noteReplacedMetadata logs what catching up has removed from the stored metadata, where ordinary operation and a restored
// quorum look alike. It runs once the metadata is current.
func (s *Server) noteReplacedMetadata() {
	stored, committed, current := s.stored, s.storedCommitted, s.controller.Image()
	if s.storedCommitted = nil; stored == nil || !stored.Clustered() || s.rejoining {
		return
	}
	if s.unverified = !stored.HasRevisions() && s.controller.Status().FirstIndex > stored.Index+1; s.unverified {
		return // see recordReplaced
	}
	s.logDifferences("the quorum lacks a metadata change that was in flight when this node stopped; if the quorum was restored, it may have been acknowledged",
		droppedInFlight(stored, committed, current))
}

// droppedInFlight returns what the uncommitted end of a node's log changed, unless the current metadata has it.
func droppedInFlight(stored, committed, current *meta.Image) []MetadataDifference {
	if stored.Revision() == committed.Revision() || !current.LacksChangesOf(stored) {
		return nil
	}
	return metadiff.Compare(stored, committed)
}

func (s *Server) logDifferences(event string, differences []MetadataDifference) {
	if len(differences) == 0 {
		return
	}
	var items []string
	for _, d := range differences[:min(len(differences), loggedDifferencesMax)] {
		items = append(items, fmt.Sprintf("%s %s: node [%s], quorum [%s]", d.Kind, d.Name, d.Node, d.Quorum))
	}
	s.config.Logger.Warn(event, "differences", metadiff.Summarize(differences), "items", items)
}
