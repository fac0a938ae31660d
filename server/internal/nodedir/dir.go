package nodedir

// A process locks each directory that it uses. The lock also shows whether the directory is still there: after an
// unmount, open files go on working, but the lock's file no longer has its name. A write by path would then go into the
// empty mount point, and make it look like a disk with data. So after startup a node checks its Dir before each write.

import (
	"errors"

	"ringlog/internal/base/datadir"
	"ringlog/meta"
)

// ErrGone is returned for a write to a directory that was unmounted, removed or replaced after it was locked.
var ErrGone = errors.New("server: the data directory was removed or replaced while in use, so new records would be lost: restore it, or restart the broker")

// HeldError says that another process has the lock of a directory.
type HeldError = datadir.HeldError

// Dir is a locked directory. A nil Dir is one that is not mounted.
type Dir struct {
	path    string
	lock    lockFile
	stopped bool
}

// Path returns the path with which the directory was locked.
func (d *Dir) Path() string { return d.path }

// WasStopped reports whether the directory had the mark of a clean shutdown when it was locked.
func (d *Dir) WasStopped() bool { return d.stopped }

// Mounted reports whether the directory's path still leads to it.
func (d *Dir) Mounted() bool { return d != nil && d.lock.hasName() }

// Write calls write with the directory's path, unless that no longer leads to it.
func (d *Dir) Write(write func(dir string) error) error {
	if !d.Mounted() {
		return ErrGone
	}
	return write(d.path)
}

// Replace is ReplaceFile, unless the directory is gone.
func (d *Dir) Replace(name, text string) error {
	return d.Write(func(dir string) error { return ReplaceFile(dir, name, text) })
}

// Remove is the function Remove, unless the directory is gone.
func (d *Dir) Remove(name string) error {
	return d.Write(func(dir string) error { return Remove(dir, name) })
}

// WriteIDs is the function WriteIDs, unless the directory is gone.
func (d *Dir) WriteIDs(name string, ids []meta.LogID) error {
	return d.Write(func(dir string) error { return WriteIDs(dir, name, ids) })
}
