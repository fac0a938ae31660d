package server

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"

	"ringlog/internal/cluster"
	"ringlog/internal/cluster/metadiff"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

// MarkForRejoin makes the stopped node in dir replace its metadata by the cluster's at the next startup. It keeps its
// identity and its logs, and waits with a MetadataConflict if it has changes that the cluster lacks.
func MarkForRejoin(dir string) error {
	if _, err := ReadOwner(dir); err != nil {
		return err
	}
	lock, err := lockDirectory(dir)
	if err != nil {
		return err
	}
	defer lock.Release()
	return nodedir.Mark(dir, nodedir.Rejoin, "")
}

func markedForRejoin(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, nodedir.Rejoin))
	return err == nil
}

// rejoinCluster fetches the metadata that openController installs. If that would lose changes, it waits until the
// operator gives them up or the quorum has them again.
func (s *Server) rejoinCluster(ctx context.Context) error {
	dir := s.config.DataDir
	stored, err := raftctl.ReadSurvivor(dir, s.config.nodeID, s.identity.clusterID)
	if unreadable(err) { // there is nothing to lose
		if s.joined, err = s.fetchMetadata(ctx, cluster.RejoinOptions{}, false); err != nil {
			return err
		}
		quorum, err := meta.DecodeImage(s.joined.Image)
		if err != nil {
			return err
		}
		return errors.Join(s.distrustRemovals(nil, quorum, false), s.noteLostMetadata())
	} else if err != nil {
		return err
	}
	if s.forked { // a later startup may not find raft's evidence again
		if err := s.doubtStoredLogs(stored.Image); err != nil {
			return err
		}
	}
	defer s.hold.release()
	var quorum *meta.Image
	conflict := standingConflict(dir, stored.Image)
	forked := s.forked || conflict != nil
	if conflict != nil && (conflict.Discarded || markedForRejoin(dir)) { // the operator has decided
		conflict = nil
	}
	for preview := true; ; {
		held := conflict != nil && !conflict.hasConsent(dir)
		if !held { // from here on the node reports what else keeps it from joining
			s.hold.release()
		}
		snapshot, err := s.fetchMetadata(ctx, cluster.RejoinOptions{Preview: preview}, held)
		if err == nil {
			if quorum, err = meta.DecodeImage(snapshot.Image); err != nil {
				return err
			}
			conflict = findConflict(s.config.nodeID, stored, quorum, forked)
		} else if errors.Is(err, cluster.ErrSecurityRemoved) || errors.Is(err, cluster.ErrSecurityLevel) {
			return err
		} else if !held { // otherwise the last comparison stands while the quorum is down
			if conflict != nil && quorum != nil {
				s.reportDiscarded(ctx, stored, quorum, conflict)
			}
			return err
		}
		free := err == nil && (conflict == nil || conflict.hasConsent(dir))
		if free && !preview {
			// A quorum from before this node's recovery may have issued its leader epochs again.
			if s.joined = snapshot; quorum.LacksChangesOf(stored.Image) || quorum.ProducerIDFloor() < stored.Image.ProducerIDFloor() {
				if err := s.doubtStoredLogs(stored.Image); err != nil {
					return err
				}
			}
			if forked || markedForRejoin(dir) || quorum.LacksChangesOf(stored.Image) || quorum.LacksRegistrationsOf(stored.Committed) {
				if err := s.distrustRemovals(stored.Image, quorum, conflict != nil); err != nil {
					return err
				}
			}
			if conflict == nil && markedForRejoin(dir) && !stored.Committed.HasRevisions() { // nothing shows which side is newer
				return s.recordReplaced(stored.Image, quorum, false, func() (string, error) { return keepState(dir, stateOf(stored.Image)) })
			}
			return s.keepDiscarded(conflict)
		}
		if preview = !free; free {
			continue
		}
		if ctx.Err() == nil {
			if err := s.announceConflict(ctx, stored, quorum, conflict); err != nil {
				return err
			}
		}
		if err := s.awaitConsent(ctx, conflict); err != nil {
			return err
		}
	}
}

func (s *Server) fetchMetadata(ctx context.Context, options cluster.RejoinOptions, held bool) (*raftctl.Snapshot, error) {
	timeout := s.config.millis(joinTimeoutSetting)
	if held && options.Preview {
		timeout = holdInterval
	}
	expired := fmt.Errorf("server: could not rejoin the cluster within %v (%s); a majority of the "+
		"other voters must be running: see \"Restored disks\" in docs/recovery.md", timeout, joinTimeoutSetting)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, expired)
	defer cancel()
	options.AnyGeneration = markedForRejoin(s.config.DataDir)
	snapshot, err := s.cluster.Rejoin(ctx, options)
	return snapshot, s.wait.explain(err, expired)
}

// keepDiscarded saves metadata that the operator has given up, under a name that no later rejoin reuses.
func (s *Server) keepDiscarded(c *MetadataConflict) error {
	if c == nil {
		return nil
	}
	path, err := keepState(s.config.DataDir, c.State)
	s.config.Logger.Warn("discarding metadata changes as the operator asked", "differences", metadiff.Summarize(c.Differences), "copy", path)
	return err
}

func keepState(dir, state string) (path string, err error) {
	path = raftctl.Path(dir) + ".discarded-" + state
	return path, raftctl.KeepCopy(dir, path)
}

// finishRejoin runs once the new metadata is durable.
func (s *Server) finishRejoin() error {
	if !s.rejoining {
		return nil
	}
	s.config.Logger.Warn("metadata replaced by the quorum's", "previous", raftctl.DiscardedPath(s.config.DataDir))
	return clearRejoin(s.config.DataDir)
}

// skipProducerIDs keeps metadata that was restored from an older copy from issuing an id that a producer or another
// broker's log already has. The number is random because the lost history may have skipped too, which also makes it
// a meta.Restart. A new cluster skips too, and so does a standalone broker that has lost its metadata: they may adopt
// the logs of other metadata.
func (s *Server) skipProducerIDs(ctx context.Context) error {
	image, skip := s.controller.Image(), meta.SkipProducerIDs{Count: 1<<24 + rand.Uint32N(1<<31)}
	switch {
	case !image.Finalized(meta.FeatureRecovery):
	case s.cluster != nil && (!s.empty || image.NextProducerID() == 0):
		return s.cluster.Insist(ctx, skip)
	case s.cluster == nil && (!s.empty || s.diskLost() || s.keptFrom != ""):
		_, err := s.controller.Propose(ctx, skip)
		return err
	}
	return nil
}
