package fsinfo

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestFromStatfs(t *testing.T) {
	for status, want := range map[unix.Statfs_t]Info{
		{Type: unix.FUSE_SUPER_MAGIC, Bsize: 1 << 20, Frsize: 4096, Blocks: 10, Bavail: 1}: {TotalBytes: 40960, FreeBytes: 4096},
		{Type: unix.XFS_SUPER_MAGIC, Bsize: 512, Blocks: 2, Bavail: 1}:                     {TotalBytes: 1024, FreeBytes: 512, SyncfsDurable: true},
		{Type: unix.XFS_SUPER_MAGIC, Bsize: 4096}:                                          {SyncfsDurable: true},
		{Type: unix.XFS_SUPER_MAGIC, Bsize: 16384}:                                         {SyncfsDurable: true, Buffered: true},
		{Type: unix.NFS_SUPER_MAGIC, Bsize: 512}:                                           {},
		{Type: unix.OVERLAYFS_SUPER_MAGIC}:                                                 {SyncfsDurable: true, Overlay: true},
		{Type: unix.TMPFS_MAGIC}:                                                           {SyncfsDurable: true, Volatile: true},
	} {
		if got := FromStatfs(&status); got != want {
			t.Errorf("type %#x: %+v, want %+v", status.Type, got, want)
		}
	}
}

func TestAttachmentIsTheDiskSequenceOrTheMountID(t *testing.T) {
	sys := t.TempDir()
	if err := errors.Join(os.MkdirAll(sys+"/sda/sda1", 0o700), os.WriteFile(sys+"/sda/diskseq", []byte("9"), 0o600),
		os.Symlink("sda", sys+"/8:0"), os.Symlink("sda/sda1", sys+"/8:1")); err != nil {
		t.Fatal(err)
	}
	if disk, partition := attachmentIn(sys, sys, unix.Mkdev(8, 0)), attachmentIn(sys, sys, unix.Mkdev(8, 1)); disk != "9" || partition != "9" {
		t.Errorf("disk %q, partition %q", disk, partition)
	}
	var x unix.Statx_t
	numbered := unix.Statx(unix.AT_FDCWD, sys, 0, unix.STATX_MNT_ID_UNIQUE, &x) == nil && x.Mask&unix.STATX_MNT_ID_UNIQUE != 0
	here, same, other := attachmentIn(sys, sys, 0), attachmentIn(sys, sys+"/sda", 0), attachmentIn(sys, "/proc", 0)
	if here != same || (here != other) != numbered {
		t.Errorf("one mount has %q and %q, another %q", here, same, other)
	}
}
