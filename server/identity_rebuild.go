package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"ringlog/internal/base/features"
	"ringlog/meta"
	"ringlog/raftctl"
)

// RebuildIdentity writes the missing or damaged ringlog.properties of a stopped broker again, from its metadata. It keeps
// a damaged file. The broker must have one directory, because the metadata does not list the disks.
func RebuildIdentity(dir string) (Owner, error) {
	if _, err := os.Stat(raftctl.Path(dir)); err != nil { // first, so that no lock file is created in a foreign directory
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
	if err != nil {
		return Owner{}, err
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
	return has(logsName) && !has(labelName) && !has(locationsName) && !has(movedName) && !has(incomingName)
}

func identityInMetadata(dir string) (identity, error) {
	stored, err := raftctl.Inspect(raftctl.Path(dir))
	if err != nil {
		return identity{}, err
	}
	self, registered := stored.Image.Broker(stored.NodeID)
	if !registered {
		return identity{}, fmt.Errorf("%w: its own metadata does not list node %d", meta.ErrNotMember, stored.NodeID)
	}
	return identity{clusterID: stored.ClusterID, nodeID: stored.NodeID, directoryID: self.DirectoryID, formatted: true, level: stored.Image.Level()}, nil
}

// identityRemedy returns the way out for a directory whose identity cannot be read although it has metadata, or "".
func identityRemedy(dir string) string {
	_, fault := readIdentity(dir)
	if _, err := os.Stat(raftctl.Path(dir)); err != nil || !errors.Is(fault, ErrBadProperties) && !errors.Is(fault, fs.ErrNotExist) {
		return ""
	}
	if isOnlyDirectory(dir) {
		return "run " + features.Run("disk", "identify", dir).String() + ", which writes " + propertiesName + " again and loses nothing"
	}
	return "put " + propertiesName + " back from a backup, or, to do without the metadata and the logs in that directory, " + replaceInPlace(dir)
}
