package salvage

import (
	"errors"
	"io/fs"
	"os"
	"slices"
)

// KeptFiles returns, from memory, the paths of the files in which the engine has left batches to the operator.
func (s *Store) KeptFiles() (paths []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.disks {
		paths = append(paths, d.keptFiles...)
	}
	return paths
}

// forgetRemovedFiles runs on at most one goroutine per disk.
func (s *Store) forgetRemovedFiles(d *storeDisk) {
	left := slices.DeleteFunc(slices.Clone(d.keptFiles), func(path string) bool {
		_, err := os.Lstat(path)
		return errors.Is(err, fs.ErrNotExist)
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	d.keptFiles = left
}
