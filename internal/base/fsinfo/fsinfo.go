// Package fsinfo interprets statfs: the size of a file system and what its sync calls guarantee.
package fsinfo

import "golang.org/x/sys/unix"

// Info describes a file system.
type Info struct {
	// TotalBytes is 0 if the size is unknown, as on many FUSE mounts. FreeBytes is what an
	// unprivileged process may still use.
	TotalBytes, FreeBytes int64
	// SyncfsDurable is set where syncfs is known to do as much as an fsync of every file.
	SyncfsDurable bool
	// Volatile is set where the contents are lost at reboot.
	Volatile bool
	// Overlay is set for a union mount, which is usually a container's writable layer.
	Overlay bool
	// Buffered is set where logs may go through the page cache: direct I/O is unsafe, or the blocks are large enough to
	// have sectors above 4 KiB.
	Buffered bool

	hidesQuota bool // statfs ignores quotas
}

// Of describes the file system that holds path.
func Of(path string) (Info, error) {
	info, err := stat(func(s *unix.Statfs_t) error { return unix.Statfs(path, s) })
	if !info.hidesQuota {
		return info, err
	}
	descriptor, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return info, nil // statfs needs no permission to read
	}
	defer unix.Close(descriptor)
	return withQuota(info, descriptor), nil
}

// OfDescriptor describes the file system that holds an open file.
func OfDescriptor(descriptor int) (Info, error) {
	info, err := stat(func(s *unix.Statfs_t) error { return unix.Fstatfs(descriptor, s) })
	if !info.hidesQuota {
		return info, err
	}
	return withQuota(info, descriptor), nil
}

func stat(call func(*unix.Statfs_t) error) (Info, error) {
	var status unix.Statfs_t
	err := call(&status)
	for err == unix.EINTR {
		err = call(&status)
	}
	if err != nil {
		return Info{}, err
	}
	return FromStatfs(&status), nil
}
