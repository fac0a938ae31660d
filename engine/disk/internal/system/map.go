package system

import (
	"os"

	"golang.org/x/sys/unix"

	"ringlog/engine/disk"
)

// Mapping carries out a Map, Prefault or Unmap.
func Mapping(root *os.Root, op *disk.Operation) (err error) {
	switch op.Kind {
	case disk.Map:
		if op.Buffer, err = mapFile(root, op.Path, op.Length); err == nil {
			op.Inode = inodeOf(root, op.Path)
		}
		return err
	case disk.Prefault:
		return prefault(op.Buffer)
	}
	return unix.Munmap(op.Buffer)
}
