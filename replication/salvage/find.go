package salvage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"ringlog/engine/segment"
	"ringlog/meta"
)

// HasFiles reports whether a log has that directory, or a spill next to it.
func HasFiles(directory string) (bool, error) {
	for _, path := range []string{directory, directory + spillSuffix} {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			return err == nil, err
		}
	}
	return false, nil
}

// HasDirectory reports whether a log has that directory, which may be "".
func HasDirectory(directory string) (bool, error) {
	_, err := os.Stat(directory)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// InterruptedMoves returns the directories on a disk that belong to a move between disks and hold a whole log.
func InterruptedMoves(root string) (map[meta.LogID]string, error) {
	entries, err := os.ReadDir(root)
	moves := make(map[meta.LogID]string)
	for _, entry := range entries {
		if name, ok := segment.ParseMoveName(entry.Name()); ok && name.State != segment.MoveStale {
			directory := filepath.Join(root, entry.Name())
			if _, err := os.Stat(filepath.Join(directory, segment.ManifestName)); !errors.Is(err, fs.ErrNotExist) {
				moves[name.LogID] = directory
			}
		}
	}
	return moves, err
}
