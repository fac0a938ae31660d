package system

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"ringlog/engine/disk"
)

// zfsMagic is missing from package unix.
const zfsMagic = 0x2fc12fc1

// IsRemote returns disk.Info.Remote for a directory. That is true for any file system that is not known to be local.
func IsRemote(directory int) bool {
	var status unix.Statfs_t
	if unix.Fstatfs(directory, &status) != nil {
		return true
	}
	switch uint32(status.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, unix.BCACHEFS_SUPER_MAGIC, zfsMagic,
		unix.TMPFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC:
		return false
	}
	return true
}

// Find implements disk.Finder below the directory root. It asks for no times: since Linux 6.13 that would make the next write
// update the inode. It allocates nothing, unlike unix.Statx.
func Find(root int, directory, name string) disk.FileStatus {
	var path [256]byte
	if len(directory)+len(name)+2 > len(path) {
		return disk.FileStatus{Err: syscall.ENAMETOOLONG}
	}
	path[copy(path[:], directory)] = '/'
	copy(path[len(directory)+1:], name)
	var status unix.Statx_t
	_, _, errno := unix.Syscall6(unix.SYS_STATX, uintptr(root), uintptr(unsafe.Pointer(&path)), unix.AT_STATX_DONT_SYNC,
		unix.STATX_INO|unix.STATX_SIZE, uintptr(unsafe.Pointer(&status)), 0)
	if errno != 0 {
		return disk.FileStatus{Err: errno}
	}
	return disk.FileStatus{Inode: status.Ino, Bytes: int64(status.Size)}
}
