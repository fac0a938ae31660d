//go:build !linux

package system

import (
	"golang.org/x/sys/unix"

	"ringlog/engine/disk"
)

// IsRemote returns disk.Info.Remote for a directory.
func IsRemote(directory int) bool {
	var status unix.Statfs_t
	return unix.Fstatfs(directory, &status) != nil || status.Flags&unix.MNT_LOCAL == 0
}

// Find implements disk.Finder below the directory root.
func Find(root int, directory, name string) disk.FileStatus {
	var status unix.Stat_t
	err := unix.Fstatat(root, directory+"/"+name, &status, 0)
	return disk.FileStatus{Err: err, Inode: status.Ino, Bytes: status.Size}
}
