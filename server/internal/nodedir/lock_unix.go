//go:build unix

package nodedir

import (
	"errors"
	"os"

	"ringlog/internal/base/datadir"
)

// lockFile is locked with flock(2), which the kernel releases when the process ends. The file stays; only its lock counts.
type lockFile struct{ file *os.File }

// The second line says whether the last broker shut down cleanly. The marks have one length, so that writing one over the
// other needs no space.
const (
	markServing = "serving\n"
	markStopped = "stopped\n"
)

// Lock takes the lock of dir, or returns a *HeldError.
func Lock(dir string) (*Dir, error) {
	file, err := datadir.Lock(dir)
	if err != nil {
		return nil, wrapUnlessHeld(err)
	}
	mark := make([]byte, len(markServing))
	_, _ = file.ReadAt(mark, datadir.HolderBytes) // a new file has none, and may replace one that was deleted after a crash
	return &Dir{path: dir, lock: lockFile{file}, stopped: string(mark) == markStopped}, nil
}

// SetStopped durably sets or clears the mark of a clean shutdown.
func (d *Dir) SetStopped(stopped bool) error {
	mark := markServing
	if stopped {
		mark = markStopped
	}
	if _, err := d.lock.file.WriteAt([]byte(mark), datadir.HolderBytes); err != nil {
		return err
	}
	return d.lock.file.Sync()
}

// Share takes the lock of dir together with other readers, or returns a *HeldError;
// nil when there is no lock to take.
func Share(dir string) (*Dir, error) {
	file, err := datadir.Share(dir)
	if file == nil {
		return nil, wrapUnlessHeld(err)
	}
	return &Dir{path: dir, lock: lockFile{file}}, nil
}

func wrapUnlessHeld(err error) error {
	if _, held := errors.AsType[*HeldError](err); held {
		return err
	}
	return wrap(err)
}

// hasName reports whether the file's path still leads to it. It is true after an I/O error, which the next read or write reports.
func (l lockFile) hasName() bool {
	locked, err := l.file.Stat()
	if err != nil {
		return true
	}
	named, err := os.Stat(l.file.Name())
	if err != nil {
		return !errors.Is(err, os.ErrNotExist)
	}
	return os.SameFile(locked, named)
}

// Release unlocks the directory.
func (d *Dir) Release() error { return datadir.Unlock(d.lock.file) }
