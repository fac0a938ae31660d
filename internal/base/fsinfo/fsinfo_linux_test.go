package fsinfo

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestFromStatfs(t *testing.T) {
	for status, want := range map[unix.Statfs_t]Info{
		{Type: unix.FUSE_SUPER_MAGIC, Bsize: 1 << 20, Frsize: 4096, Blocks: 10, Bavail: 1}: {TotalBytes: 40960, FreeBytes: 4096},
		{Type: unix.XFS_SUPER_MAGIC, Bsize: 512, Blocks: 2, Bavail: 1}:                     {TotalBytes: 1024, FreeBytes: 512, SyncfsDurable: true},
		{Type: unix.NFS_SUPER_MAGIC, Bsize: 512}:                                           {},
		{Type: unix.TMPFS_MAGIC}:                                                           {SyncfsDurable: true, Volatile: true},
	} {
		if got := FromStatfs(&status); got != want {
			t.Errorf("type %#x: %+v, want %+v", status.Type, got, want)
		}
	}
}
