//go:build unix

package server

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

// directoryLock is the lock of a data directory (flock(2)): the kernel drops it when
// the process ends, however that happens. The file stays; only its lock counts.
type directoryLock struct {
	file        *os.File
	interrupted bool // nothing proves that the last broker to use the directory shut down cleanly
}

// holderDigits are enough for every number of a process.
const holderDigits = 10

// The second line of the lock file says how far the last broker has come. They are of one length, so that one is written over
// the other, which needs no space.
const (
	markServing = "serving\n"
	markStopped = "stopped\n"
)

// lockDirectory takes the lock of dir, or returns a *LockedError.
func lockDirectory(dir string) (*directoryLock, error) {
	path := filepath.Join(dir, lockName)
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	if err := flock(file, syscall.LOCK_EX); err != nil {
		return nil, err
	}
	// Over what is there, not after a truncation: that would give the block back, and a
	// full disk would not give it again. Without any block the sentence has no name.
	if _, err := fmt.Fprintf(io.NewOffsetWriter(file, 0), "%-*d\n", holderDigits, os.Getpid()); err != nil && !errors.Is(err, syscall.ENOSPC) {
		_ = file.Close()
		return nil, fmt.Errorf("server: %w", err)
	}
	mark := make([]byte, len(markServing))
	_, _ = file.ReadAt(mark, holderDigits+1) // a new file has none, and may replace one that was deleted after a crash
	return &directoryLock{file: file, interrupted: string(mark) != markStopped}, nil
}

// mark records durably whether this broker is serving or has stopped.
func (l *directoryLock) mark(how string) error {
	if _, err := l.file.WriteAt([]byte(how), holderDigits+1); err != nil {
		return err
	}
	return l.file.Sync()
}

// shareDirectory takes the lock of dir together with other readers, or returns a *LockedError;
// nil when there is no lock to take.
func shareDirectory(dir string) (*directoryLock, error) {
	file, err := os.Open(filepath.Join(dir, lockName))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	if err := flock(file, syscall.LOCK_SH); err != nil {
		return nil, err
	}
	return &directoryLock{file: file}, nil
}

// flock takes the lock of file without waiting. If it cannot, it closes file.
func flock(file *os.File, how int) error {
	err := syscall.Flock(int(file.Fd()), how|syscall.LOCK_NB)
	if err == nil {
		return nil
	}
	holder, _ := io.ReadAll(io.LimitReader(file, holderDigits)) // only for the sentence
	if errors.Is(err, syscall.EWOULDBLOCK) {
		locked := &LockedError{Directory: filepath.Dir(file.Name()), Holder: cmp.Or(strings.TrimSpace(string(holder)), "unknown")}
		if how == syscall.LOCK_EX && syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) == nil {
			locked.Holder, locked.Read = "unknown", true // the file names the last broker, not who reads
		}
		_ = file.Close()
		return locked
	}
	_ = file.Close()
	return fmt.Errorf("server: locking %s: %w", file.Name(), err)
}

// stands says whether the lock's file still has its name. Where the file system does not say, it does: whoever reads or writes there hears it too.
func (l *directoryLock) stands() bool {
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

// release gives the lock back.
func (l *directoryLock) release() error { return l.file.Close() }
