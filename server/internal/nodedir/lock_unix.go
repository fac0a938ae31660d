//go:build unix

package nodedir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// lockFile is locked with flock(2), which the kernel releases when the process ends. The file stays; only its lock counts.
type lockFile struct{ file *os.File }

// holderDigits is the width of the first line, which has the holder's process id.
const holderDigits = 10

// The second line says whether the last broker shut down cleanly. The marks have one length, so that writing one over the
// other needs no space.
const (
	markServing = "serving\n"
	markStopped = "stopped\n"
)

// Lock takes the lock of dir, or returns a *HeldError.
func Lock(dir string) (*Dir, error) {
	path := filepath.Join(dir, LockName)
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, wrap(err)
	}
	if err := flock(file, syscall.LOCK_EX); err != nil {
		return nil, err
	}
	// The file is not truncated, because a full disk would not return its block. A new file on a full disk names no holder.
	if _, err := fmt.Fprintf(io.NewOffsetWriter(file, 0), "%-*d\n", holderDigits, os.Getpid()); err != nil && !errors.Is(err, syscall.ENOSPC) {
		_ = file.Close()
		return nil, wrap(err)
	}
	mark := make([]byte, len(markServing))
	_, _ = file.ReadAt(mark, holderDigits+1) // a new file has none, and may replace one that was deleted after a crash
	return &Dir{path: dir, lock: lockFile{file}, stopped: string(mark) == markStopped}, nil
}

// SetStopped durably sets or clears the mark of a clean shutdown.
func (d *Dir) SetStopped(stopped bool) error {
	mark := markServing
	if stopped {
		mark = markStopped
	}
	if _, err := d.lock.file.WriteAt([]byte(mark), holderDigits+1); err != nil {
		return err
	}
	return d.lock.file.Sync()
}

// Share takes the lock of dir together with other readers, or returns a *HeldError;
// nil when there is no lock to take.
func Share(dir string) (*Dir, error) {
	file, err := os.Open(filepath.Join(dir, LockName))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, wrap(err)
	}
	if err := flock(file, syscall.LOCK_SH); err != nil {
		return nil, err
	}
	return &Dir{path: dir, lock: lockFile{file}}, nil
}

// flock takes the lock of file without waiting. If it cannot, it closes file.
func flock(file *os.File, how int) error {
	err := syscall.Flock(int(file.Fd()), how|syscall.LOCK_NB)
	if err == nil {
		return nil
	}
	holder, _ := io.ReadAll(io.LimitReader(file, holderDigits)) // only for the error message
	if errors.Is(err, syscall.EWOULDBLOCK) {
		locked := &HeldError{Directory: filepath.Dir(file.Name()), Holder: cmp.Or(strings.TrimSpace(string(holder)), "unknown")}
		if how == syscall.LOCK_EX && syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) == nil {
			locked.Holder, locked.Read = "unknown", true // the file names the last broker, not the reader
		}
		_ = file.Close()
		return locked
	}
	_ = file.Close()
	return fmt.Errorf("server: locking %s: %w", file.Name(), err)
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
func (d *Dir) Release() error { return d.lock.file.Close() }
