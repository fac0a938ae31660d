package server

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

// IdentityOptions has what RebuildIdentity cannot find in the directory.
type IdentityOptions struct {
	// NodeID is needed if the metadata is lost too. A standalone broker then gets a new cluster id, and needs ResetMetadata.
	NodeID *int32
	// PeerMetadata is a copy of another node's metadata.db, for a member of a cluster that has lost its own. The member
	// then needs markForRejoin.
	PeerMetadata string
	// SkipVariables says that the directory was created by a release that ignored environment variables, and ApplyVariables
	// that it was not. One is required: only the lost file knew, and either mistake can shorten the lifetime of records.
	SkipVariables, ApplyVariables bool
}

const variablesChoice = "pass --skip-variables if the broker used to warn at startup that its directory was created by a release that ignored a variable, and otherwise --apply-variables"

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
	path := filepath.Join(dir, nodedir.Properties)
	_, fault := readIdentity(dir)
	damaged := errors.Is(fault, errBadProperties)
	switch {
	case fault == nil:
		return Owner{}, fmt.Errorf("server: %s is intact", path)
	case !damaged && !errors.Is(fault, fs.ErrNotExist):
		return Owner{}, fault
	case !isOnlyDirectory(dir):
		return Owner{}, fmt.Errorf("server: cannot identify %s, which is not the only directory of a broker; put %s back from a backup", dir, nodedir.Properties)
	}
	drawn := false
	id, err := identityInMetadata(dir)
	if errors.Is(err, raftctl.ErrMissing) && options.NodeID != nil && options.PeerMetadata != "" {
		id, err = identityInPeerMetadata(dir, *options.NodeID, options.PeerMetadata)
	} else if errors.Is(err, raftctl.ErrMissing) {
		id, err = identityWithoutMetadata(dir, options.NodeID, err)
		drawn = true
	} else if errors.Is(err, raftctl.ErrCorrupt) { // a reset could still read the former cluster id in it
		err = fmt.Errorf("%w; restore a backup, or move that file to another directory and repeat this with --node-id", err)
	}
	if err != nil {
		return Owner{}, err
	}
	if options.NodeID != nil && *options.NodeID != id.nodeID {
		return Owner{}, fmt.Errorf("%w: its metadata is that of node %d", ErrWrongNode, id.nodeID)
	}
	if options.SkipVariables == options.ApplyVariables {
		return Owner{}, errors.New("server: cannot tell whether environment variables apply to this directory; " + variablesChoice)
	}
	id.readsEnvironment, id.readsMountedFiles = options.ApplyVariables, options.ApplyVariables
	if drawn {
		if err := markNewID(dir, id.clusterID); err != nil {
			return Owner{}, err
		}
	}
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
	return has(nodedir.Logs) && !has(nodedir.Label) && !has(nodedir.Locations) && !has(nodedir.Moved) && !has(nodedir.Incoming)
}

func identityInMetadata(dir string) (identity, error) {
	stored, err := raftctl.Inspect(raftctl.Path(dir))
	if err != nil {
		return identity{}, err
	}
	if _, err := countOwnLogs(dir, stored.Image, stored.NodeID); err != nil {
		return identity{}, fmt.Errorf("%w, whose metadata.db this is; move that file to another directory, and pass it with --peer-metadata and --node-id", err)
	}
	return identityOfNode(stored, stored.NodeID)
}

// identityInPeerMetadata checks the operator's word against the logs, which name no node.
func identityInPeerMetadata(dir string, nodeID int32, path string) (identity, error) {
	stored, err := raftctl.InspectCopy(path)
	if err != nil {
		return identity{}, err
	}
	own, err := countOwnLogs(dir, stored.Image, nodeID)
	if err != nil {
		return identity{}, err
	}
	if own == 0 {
		return identity{}, fmt.Errorf("server: %s lists none of the logs in %s; use a recent copy from the same cluster", path, dir)
	}
	return identityOfNode(stored, nodeID)
}

// countOwnLogs returns how many logs in dir the image lists for a node. It fails if another node has more of them.
func countOwnLogs(dir string, image *meta.Image, nodeID int32) (int, error) {
	logs, matches := logsIn(dir), make(map[int32]int)
	for _, p := range image.Partitions() {
		for _, broker := range p.Replicas {
			if log, _ := p.Log(broker); logs[log.ID] {
				matches[broker]++
			}
		}
	}
	for broker, count := range matches {
		if count > matches[nodeID] {
			return 0, fmt.Errorf("%w: %d of the logs in %s are those of node %d, and %d those of node %d", ErrWrongNode, count, dir, broker, matches[nodeID], nodeID)
		}
	}
	return matches[nodeID], nil
}

func identityOfNode(stored *raftctl.Inspection, nodeID int32) (identity, error) {
	id := identity{clusterID: stored.ClusterID, nodeID: nodeID, formatted: true, level: stored.Image.Level()}
	if self, registered := stored.Image.Broker(id.nodeID); registered {
		id.directoryID = self.DirectoryID
	} else if _, dedicated := stored.Image.Controller(id.nodeID); dedicated {
		member, _ := stored.Image.Member(id.nodeID)
		id.directoryID = member.DirectoryID
	}
	if id.directoryID == ([16]byte{}) {
		return identity{}, fmt.Errorf("%w: the metadata does not list node %d", meta.ErrNotMember, id.nodeID)
	}
	return id, nil
}

// identityWithoutMetadata is that of a standalone broker whose metadata is missing. A member of a cluster would return
// with another directory id, which gives up its replicas.
func identityWithoutMetadata(dir string, nodeID *int32, cause error) (id identity, err error) {
	switch {
	case servedCluster(dir):
		return id, fmt.Errorf("server: cannot identify a member of a cluster without its metadata; %s: %w", memberRemedy(dir, "ID"), cause)
	case nodeID == nil || *nodeID < 0:
		return id, fmt.Errorf("server: the metadata is lost too, so the broker's node id is needed (--node-id): %w", cause)
	}
	id = identity{nodeID: *nodeID, formatted: true, level: meta.LevelMax} // the logs may have any format
	if id.clusterID, err = meta.DrawClusterID(randomness); err == nil {
		_, err = io.ReadFull(randomness, id.directoryID[:])
	}
	return id, err
}

func memberRemedy(dir, nodeID string, flags ...string) string {
	return "copy another node's metadata.db to a FILE outside " + dir + ", and run " + identifyCommand(dir, flags, "--node-id", nodeID, "--peer-metadata", "FILE") +
		" and " + adminwire.JoinStep(dir).String() + ", which keep the logs"
}

func identifyCommand(dir string, flags []string, more ...string) string {
	return adminwire.Run(slices.Concat([]string{"disk", "identify", dir}, flags, more)...).String()
}

func logsIn(dir string) map[meta.LogID]bool {
	entries, _ := os.ReadDir(LogsDirectory(dir))
	logs := make(map[meta.LogID]bool, len(entries))
	for _, entry := range entries {
		if id := nodedir.ParseID(entry.Name()); id != (meta.LogID{}) {
			logs[id] = true
		}
	}
	return logs
}

func hasLogs(dir string) bool { return len(logsIn(dir)) > 0 }

// mismatchRemedy returns the way out for a directory whose identity and metadata belong to different nodes, or "".
func mismatchRemedy(dir string) string {
	id, idErr := readIdentity(dir)
	stored, err := raftctl.InspectCopy(raftctl.Path(dir))
	if idErr != nil || err != nil || stored.ClusterID == id.clusterID && stored.NodeID == id.nodeID {
		return ""
	}
	logs, own := logsIn(dir), 0
	for _, p := range stored.Image.Partitions() {
		if log, hosted := p.Log(stored.NodeID); hosted && logs[log.ID] {
			own++
		}
	}
	return fmt.Sprintf("either %s or metadata.db in %s comes from another node; metadata.db lists %d of the %d logs there as its own. "+
		"Put the right file back, or move the wrong one to another directory and start again, which names the next step", nodedir.Properties, dir, own, len(logs))
}

// identityRemedy returns the way out for a directory whose identity cannot be read although it has metadata or logs, or "".
// If the process has no variables that are settings, the remedy makes the choice about them, which then changes nothing.
func identityRemedy(dir string, nodeID int32, hasVariables bool) string {
	if _, fault := readIdentity(dir); !errors.Is(fault, errBadProperties) && !errors.Is(fault, fs.ErrNotExist) {
		return ""
	}
	flags, choice := []string{"--apply-variables"}, ""
	if hasVariables {
		flags, choice = nil, "; "+variablesChoice
	}
	_, err := os.Stat(raftctl.Path(dir))
	switch only := isOnlyDirectory(dir); {
	case err == nil && only:
		return "run " + identifyCommand(dir, flags) + ", which writes " + nodedir.Properties + " again and loses nothing" + choice
	case err == nil:
		return "put " + nodedir.Properties + " back from a backup, or, to do without the metadata and the logs in that directory, " + replaceInPlace(dir)
	case !only || !hasLogs(dir):
		return ""
	case servedCluster(dir):
		return "the metadata is lost too: " + memberRemedy(dir, fmt.Sprint(nodeID), flags...) + choice
	}
	return "the metadata is lost too: restore a backup, or, for a standalone broker, run " + identifyCommand(dir, flags, "--node-id", fmt.Sprint(nodeID)) +
		" and " + adminwire.ResetStep(dir, "").String() + ", which keep the logs" + choice
}
