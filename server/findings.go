package server

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"ringlog/broker"
	"ringlog/engine"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

// findings is what startup has concluded about the last run and the node's data. Later phases erase the evidence: they
// write new labels, replace the metadata and clear the mark of a clean shutdown. So they read these conclusions instead.
// A conclusion that must outlast a crash during startup also has a file, which is written before the evidence goes.
//
// Only the goroutine of Start writes the fields. They are grouped by the phase that usually sets them.
type findings struct {
	// Inspect.
	dir string // the metadata directory
	// interrupted says that nothing proves that the last run shut down cleanly. A restored disk or lost metadata sets it later.
	interrupted bool
	// olderMetadataDisk says that the other disks, or the media, show the metadata directory to be an older copy.
	olderMetadataDisk bool
	// keptFrom is the cluster that the logs belong to, if the metadata was lost or reset.
	keptFrom string
	// empty says that the node has no metadata. It is cleared if the cluster turns out to know this directory.
	empty bool
	// stored is the metadata on disk of a cluster's member, until the broker has it, and storedTerm the term of its last entry.
	// storedCommitted is the part that is known to be committed, until the metadata is current.
	stored, storedCommitted *meta.Image
	storedTerm              uint64
	// storedLost says that the metadata on disk is missing or corrupt.
	storedLost bool

	// Find the cluster.
	// rejoining says that joined replaces the stored metadata, and forked that raft has found that not to be merely behind.
	rejoining, forked bool
	// joined is the metadata that the cluster has sent to an empty or rejoining node.
	joined *raftctl.Snapshot
	// foundingLevel is the highest feature level that all founders support, if this node founds a cluster.
	foundingLevel meta.FeatureLevel

	// Open storage and the quorum.
	// unverified says that a snapshot has replaced stored, and nothing shows that it has all of its changes.
	unverified bool
	// uncompared says that this run has called markUncompared in a cluster. Registration may also set it.
	uncompared bool
	// newIDMarker is the result of findNewIDMarker.
	newIDMarker string

	// Judge the logs.
	retiredLogs map[meta.LogID]*meta.Tombstone // see findRetiredLogs
	logs        broker.RecoveredLogs           // what opening them has found
}

// metadataMayBeOlder reports whether something on this node shows that its metadata may lack changes. It is false for a
// copy that nothing contradicts, as after a move to a larger volume.
func (f *findings) metadataMayBeOlder() bool {
	return f.olderMetadataDisk || hasOutdatedMetadata(f.dir)
}

// metadataIsCopy is also true for such a copy.
func (f *findings) metadataIsCopy() bool {
	return f.olderMetadataDisk || f.mayHave(nodedir.Restored) || readMedium(f.dir).copied
}

// logsMayBeIncomplete reports whether another node's directory may have records that this broker's logs lack. It needs
// open logs, because the metadata learns of their faults only after startup.
func (f *findings) logsMayBeIncomplete(disks *diskSet) bool {
	foundEarlier := f.uncompared || f.mayHave(nodedir.UncomparedLogs)
	diskMissing := disks.diskLost() || len(disks.offlineDisks()) > 0
	return foundEarlier || readMedium(f.dir).copied || diskMissing || hasCorruptLogs(disks.engine)
}

// mayHave takes a marker that cannot be looked up for one that exists.
func (f *findings) mayHave(marker string) bool {
	_, err := os.Stat(filepath.Join(f.dir, marker))
	return !errors.Is(err, fs.ErrNotExist)
}

func hasCorruptLogs(e *engine.Engine) bool {
	logs := e.Metrics()
	return logs.PoisonedLogs > 0 || logs.DamagedRanges > 0
}

// markUncompared keeps logsMayBeIncomplete true until all other replicas have been in sync with this broker's (see
// vouchForLogs). It must precede each step that erases the evidence of a restore or a loss.
// The file needs no feature level: older releases ignore it, and the restored metadata may not know the level.
func (f *findings) markUncompared(config *resolved, dir *nodedir.Dir) {
	if f.uncompared = config.peering != nil; !f.uncompared {
		return
	}
	if err := dir.Replace(nodedir.UncomparedLogs, ""); err != nil {
		config.Logger.Warn("cannot record that the logs may be older than those of other brokers", "error", err)
	}
}
