package server

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"ringlog/internal/base/features"
	"ringlog/meta"
	"ringlog/raftctl"
)

// IdentityOptions has what RebuildIdentity cannot find in the directory.
type IdentityOptions struct {
	// NodeID is needed if the metadata is lost too. The broker then gets a new cluster id, and needs ResetMetadata.
	NodeID *int32
	// SkipVariables says that the directory was created by a release that ignored environment variables.
	SkipVariables bool
}

// RebuildIdentity writes the missing or damaged ringlog.properties of a stopped node again, from its metadata. It keeps
// a damaged file. The node must have one directory, because the metadata does not list the disks.
func RebuildIdentity(dir string, options IdentityOptions) (Owner, error) {
	if _, err := os.Stat(raftctl.Path(dir)); err != nil && !hasLogs(dir) { // first, so that no lock file is created in a foreign directory
		return Owner{}, fmt.Errorf("server: cannot identify %s: %w", dir, err)
	}
	release, err := lockToReplace(dir)
	if err != nil {
		return Owner{}, err
	}
	defer release()
	path := filepath.Join(dir, propertiesName)
	_, fault := readIdentity(dir)
	damaged := errors.Is(fault, ErrBadProperties)
	switch {
	case fault == nil:
		return Owner{}, fmt.Errorf("server: %s is intact", path)
	case !damaged && !errors.Is(fault, fs.ErrNotExist):
		return Owner{}, fault
	case !isOnlyDirectory(dir):
		return Owner{}, fmt.Errorf("server: cannot identify %s, which is not the only directory of a broker; put %s back from a backup", dir, propertiesName)
	}
	id, err := identityInMetadata(dir)
	if errors.Is(err, raftctl.ErrMissing) {
		id, err = identityWithoutMetadata(dir, options.NodeID, err)
	} else if errors.Is(err, raftctl.ErrCorrupt) { // a reset could still read the former cluster id in it
		err = fmt.Errorf("%w; restore a backup, or move that file to another directory and repeat this with --node-id", err)
	}
	if err != nil {
		return Owner{}, err
	}
	if options.NodeID != nil && *options.NodeID != id.nodeID {
		return Owner{}, fmt.Errorf("%w: its metadata is that of node %d", ErrWrongNode, id.nodeID)
	}
	id.readsEnvironment = !options.SkipVariables
	if damaged {
		if err := os.Rename(path, unusedPath(path+".damaged")); err != nil {
			return Owner{}, fmt.Errorf("server: %w", err)
		}
	}
	if err := id.write(dir); err != nil {
		return Owner{}, err
	}
	return ReadOwner(dir)
}

// isOnlyDirectory reports whether dir has a broker's logs, and no sign of another directory.
func isOnlyDirectory(dir string) bool {
	has := func(name string) bool {
		_, err := os.Lstat(filepath.Join(dir, name))
		return !errors.Is(err, fs.ErrNotExist)
	}
	return has(logsName) && !has(labelName) && !has(locationsName) && !has(movedName) && !has(incomingName)
}

func identityInMetadata(dir string) (identity, error) {
	stored, err := raftctl.Inspect(raftctl.Path(dir))
	if err != nil {
		return identity{}, err
	}
	id := identity{clusterID: stored.ClusterID, nodeID: stored.NodeID, formatted: true, level: stored.Image.Level()}
	if self, registered := stored.Image.Broker(id.nodeID); registered {
		id.directoryID = self.DirectoryID
	} else if _, dedicated := stored.Image.Controller(id.nodeID); dedicated {
		member, _ := stored.Image.Member(id.nodeID)
		id.directoryID = member.DirectoryID
	}
	if id.directoryID == ([16]byte{}) {
		return identity{}, fmt.Errorf("%w: its own metadata does not list node %d", meta.ErrNotMember, id.nodeID)
	}
	return id, nil
}

// identityWithoutMetadata is that of a standalone broker whose metadata is missing. A member of a cluster would return
// with another directory id, which gives up its replicas.
func identityWithoutMetadata(dir string, nodeID *int32, cause error) (id identity, err error) {
	switch {
	case servedCluster(dir):
		return id, fmt.Errorf("server: cannot identify a member of a cluster without its metadata; %s: %w", memberRemedy(dir), cause)
	case nodeID == nil || *nodeID < 0:
		return id, fmt.Errorf("server: the metadata is lost too, so the broker's node id is needed (--node-id): %w", cause)
	}
	id = identity{nodeID: *nodeID, formatted: true, level: meta.LevelMax} // the logs may have any format
	if id.clusterID, err = meta.DrawClusterID(randomness); err == nil {
		_, err = io.ReadFull(randomness, id.directoryID[:])
	}
	return id, err
}

func memberRemedy(dir string) string {
	return "put " + propertiesName + " back from a backup, or move " + dir + " aside and start the node empty, which copies the partitions that have other replicas"
}

func hasLogs(dir string) bool {
	entries, _ := os.ReadDir(LogsDirectory(dir))
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return parseLogID(e.Name()) != meta.LogID{} })
}

// identityRemedy returns the way out for a directory whose identity cannot be read although it has metadata or logs, or "".
func identityRemedy(dir string, nodeID int32) string {
	if _, fault := readIdentity(dir); !errors.Is(fault, ErrBadProperties) && !errors.Is(fault, fs.ErrNotExist) {
		return ""
	}
	_, err := os.Stat(raftctl.Path(dir))
	switch only := isOnlyDirectory(dir); {
	case err == nil && only:
		return "run " + features.Run("disk", "identify", dir).String() + ", which writes " + propertiesName + " again and loses nothing"
	case err == nil:
		return "put " + propertiesName + " back from a backup, or, to do without the metadata and the logs in that directory, " + replaceInPlace(dir)
	case !only || !hasLogs(dir):
		return ""
	case servedCluster(dir):
		return memberRemedy(dir)
	}
	return "the metadata is lost too: restore a backup, or, for a standalone broker, run " + features.Run("disk", "identify", dir, "--node-id", fmt.Sprint(nodeID)).String() +
		" and " + features.ResetStep(dir, "").String() + ", which keep the logs"
}
