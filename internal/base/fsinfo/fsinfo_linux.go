package fsinfo

import (
	"cmp"
	"os"

	"golang.org/x/sys/unix"
)

// FromStatfs interprets the result of statfs. Blocks are counted in Frsize; Bsize is only the
// preferred I/O size, which is much larger on some virtual and network file systems.
func FromStatfs(s *unix.Statfs_t) Info {
	block := int64(cmp.Or(s.Frsize, s.Bsize))
	info := Info{TotalBytes: int64(s.Blocks) * block, FreeBytes: int64(s.Bavail) * block}
	switch uint32(s.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC:
		info.SyncfsDurable, info.Buffered = true, block > 4096
	case unix.BTRFS_SUPER_MAGIC:
		info.SyncfsDurable, info.Buffered = true, true
		info.hidesQuota = true
	case unix.OVERLAYFS_SUPER_MAGIC:
		info.SyncfsDurable, info.Overlay = true, true
	case unix.TMPFS_MAGIC, unix.RAMFS_MAGIC:
		info.SyncfsDurable, info.Volatile = true, true // fsync does no more
	}
	return info
}

// DirectAlignment returns the alignment in bytes that direct I/O on a regular file needs, or 0 if the kernel does not tell.
func DirectAlignment(file *os.File) int {
	var status unix.Statx_t
	if unix.Statx(int(file.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_DIOALIGN, &status) != nil || status.Mask&unix.STATX_DIOALIGN == 0 {
		return 0
	}
	return int(max(status.Dio_offset_align, status.Dio_mem_align))
}
