package system

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"ringlog/engine/disk"
)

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
