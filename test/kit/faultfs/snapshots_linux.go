package faultfs

import (
	"context"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

const snapshotName = ".snapshot"

// ShowSnapshots gives each directory that is created from now on a .snapshot that does not prevent its removal, as a
// NetApp server does. The result counts how often one was opened.
func (f *FileSystem) ShowSnapshots() (visits func() int64) {
	f.snapshots.Store(true)
	return f.snapshotVisits.Load
}

func (n *node) snapshotOf(child string) string {
	return filepath.Join(n.RootData.Path, n.Path(nil), child, snapshotName)
}

// Mkdir implements fs.NodeMkdirer.
func (n *node) Mkdir(ctx context.Context, name string, mode uint32, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	inode, errno := n.LoopbackNode.Mkdir(ctx, name, mode, out)
	if errno == 0 && n.files.snapshots.Load() {
		errno = fs.ToErrno(os.Mkdir(n.snapshotOf(name), 0o555))
	}
	return inode, errno
}

// Rmdir implements fs.NodeRmdirer.
func (n *node) Rmdir(ctx context.Context, name string) syscall.Errno {
	if !n.files.snapshots.Load() {
		return n.LoopbackNode.Rmdir(ctx, name)
	}
	if name == snapshotName {
		return syscall.EROFS
	}
	if entries, _ := os.ReadDir(filepath.Dir(n.snapshotOf(name))); len(entries) == 1 {
		_ = os.Remove(n.snapshotOf(name)) // else the removal below fails
	}
	return n.LoopbackNode.Rmdir(ctx, name)
}

// OpendirHandle implements fs.NodeOpendirHandler.
func (n *node) OpendirHandle(ctx context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	if n.name() == snapshotName {
		n.files.snapshotVisits.Add(1)
	}
	return n.LoopbackNode.OpendirHandle(ctx, flags)
}
