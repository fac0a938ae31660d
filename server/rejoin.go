package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"ringlog/cluster"
	"ringlog/cluster/metadiff"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

// Raft assumes that no voter loses what it has acknowledged, and a restore breaks that. A node whose metadata does not match
// the quorum's therefore rejoins: it fetches a snapshot and replaces its own. It first compares a preview with what it has.
// If it would lose a change, it holds its startup (metadata_hold.go) and compares again until the quorum has the change or
// the operator discards it. A rejoin starts from raft's evidence, from a recorded conflict, or from nodedir.Rejoin.

// markForRejoin makes the stopped node in dir replace its metadata by the cluster's at the next startup. It keeps its
// identity and its logs, and waits with a MetadataConflict if it has changes that the cluster lacks.
func markForRejoin(dir string) error {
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
func (g *metadataGuard) rejoinCluster(ctx context.Context) error {
	dir := g.config.DataDir
	stored, err := raftctl.ReadSurvivor(dir, g.config.nodeID, g.identity.clusterID)
	if unreadable(err) { // there is nothing to lose
		if g.found.joined, err = g.fetchMetadata(ctx, cluster.RejoinOptions{}, false); err != nil {
			return err
		}
		quorum, err := meta.DecodeImage(g.found.joined.Image)
		if err != nil {
			return err
		}
		return errors.Join(g.distrustRemovals(nil, quorum, false), g.noteLostMetadata())
	} else if err != nil {
		return err
	}
	if g.found.forked { // a later startup may not find raft's evidence again
		if err := g.doubtStoredLogs(stored.Image); err != nil {
			return err
		}
	}
	defer g.hold.release()
	var quorum *meta.Image
	conflict := standingConflict(dir, stored.Image)
	forked := g.found.forked || conflict != nil
	if conflict != nil && (conflict.Discarded || markedForRejoin(dir)) { // the operator has decided
		conflict = nil
	}
	for preview := true; ; {
		held := conflict != nil && !conflict.hasConsent(dir)
		if !held { // from here on the node reports what else keeps it from joining
			g.hold.release()
		}
		snapshot, err := g.fetchMetadata(ctx, cluster.RejoinOptions{Preview: preview}, held)
		if err == nil {
			if quorum, err = meta.DecodeImage(snapshot.Image); err != nil {
				return err
			}
			conflict = findConflict(g.config.nodeID, stored, quorum, forked)
		} else if errors.Is(err, cluster.ErrSecurityRemoved) {
			return err
		} else if !held { // otherwise the last comparison stands while the quorum is down
			if conflict != nil && quorum != nil {
				g.reportDiscarded(ctx, stored, quorum, conflict)
			}
			return err
		}
		free := err == nil && (conflict == nil || conflict.hasConsent(dir))
		if free && !preview {
			g.found.joined = snapshot
			return g.prepareToRejoin(stored, quorum, conflict, forked)
		}
		if preview = !free; free {
			continue
		}
		if ctx.Err() == nil {
			if err := g.announceConflict(ctx, stored, quorum, conflict); err != nil {
				return err
			}
		}
		if err := g.awaitConsent(ctx, conflict); err != nil {
			return err
		}
	}
}

// prepareToRejoin records what only the stored metadata shows, before the quorum's replaces it. discarded is the conflict
// that the operator has given up, or nil.
func (g *metadataGuard) prepareToRejoin(stored *raftctl.Survivor, quorum *meta.Image, discarded *MetadataConflict, forked bool) error {
	dir, own := g.config.DataDir, stored.Image
	predatesRecovery := quorum.ProducerIDFloor() < own.ProducerIDFloor() // such a quorum may have issued this node's leader epochs again
	if quorum.LacksChangesOf(own) || predatesRecovery {
		if err := g.doubtStoredLogs(own); err != nil {
			return err
		}
	}
	quorumLacksHistory := quorum.LacksChangesOf(own) || quorum.LacksRegistrationsOf(stored.Committed)
	if forked || markedForRejoin(dir) || quorumLacksHistory {
		if err := g.distrustRemovals(own, quorum, discarded != nil); err != nil {
			return err
		}
	}
	if discarded == nil && markedForRejoin(dir) && !stored.Committed.HasRevisions() { // nothing shows which side is newer
		return g.recordReplaced(own, quorum, false, func() (string, error) { return keepState(dir, stateOf(own)) })
	}
	return g.keepDiscarded(discarded)
}

func (g *metadataGuard) fetchMetadata(ctx context.Context, options cluster.RejoinOptions, held bool) (*raftctl.Snapshot, error) {
	timeout := g.config.millis(joinTimeoutSetting)
	if held && options.Preview {
		timeout = holdInterval
	}
	expired := fmt.Errorf("server: could not rejoin the cluster within %v (%s); a majority of the "+
		"other voters must be running: see \"Restored disks\" in docs/operating/recovery.md", timeout, joinTimeoutSetting)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, expired)
	defer cancel()
	options.AnyGeneration = markedForRejoin(g.config.DataDir)
	snapshot, err := g.cluster.Rejoin(ctx, options)
	return snapshot, g.wait.explain(err, expired)
}

// keepDiscarded saves metadata that the operator has given up, under a name that no later rejoin reuses.
func (g *metadataGuard) keepDiscarded(c *MetadataConflict) error {
	if c == nil {
		return nil
	}
	path, err := keepState(g.config.DataDir, c.State)
	g.config.Logger.Warn("discarding metadata changes as the operator asked", "differences", metadiff.Summarize(c.Differences), "copy", path)
	return err
}

func keepState(dir, state string) (path string, err error) {
	path = raftctl.Path(dir) + ".discarded-" + state
	return path, raftctl.KeepCopy(dir, path)
}

// finishRejoin runs once the new metadata is durable.
func (g *metadataGuard) finishRejoin() error {
	if !g.found.rejoining {
		return nil
	}
	g.config.Logger.Warn("metadata replaced by the quorum's", "previous", raftctl.DiscardedPath(g.config.DataDir))
	return clearRejoin(g.config.DataDir)
}
