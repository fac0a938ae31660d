//go:build unix

package datadir

// The lock is a flock(2), which the kernel releases when the process ends. The file stays; only its lock counts.

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
)

// HolderBytes is the length of the lock file's first line, which has the holder's process id.
const HolderBytes = 11

// held has the locked files as its keys. Otherwise the garbage collector would close the file of an owner that the
// program has dropped, but that still runs.
var held sync.Map

// Lock takes the lock of dir until Unlock, or returns a *HeldError.
func Lock(dir string) (*os.File, error) {
	file, err := os.OpenFile(filepath.Join(dir, LockName), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := flock(file, syscall.LOCK_EX); err != nil {
		return nil, err
	}
	// The file is not truncated, because a full disk would not return its block. A new file on a full disk names no holder.
	if _, err := fmt.Fprintf(io.NewOffsetWriter(file, 0), "%-*d\n", HolderBytes-1, os.Getpid()); err != nil && !IsFull(err) {
		_ = file.Close()
		return nil, err
	}
	held.Store(file, nil)
	return file, nil
}

// Unlock releases a lock and closes its file. Closing alone would leave it to a child process that has not called exec yet.
func Unlock(file *os.File) error {
	held.Delete(file)
	return errors.Join(syscall.Flock(int(file.Fd()), syscall.LOCK_UN), file.Close())
}

// Share takes the lock of dir together with other readers, or returns a *HeldError. It returns nil if there is no lock file.
func Share(dir string) (*os.File, error) {
	file, err := os.Open(filepath.Join(dir, LockName))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if err := flock(file, syscall.LOCK_SH); err != nil {
		return nil, err
	}
	return file, nil
}

// flock takes the lock of file without waiting. If it cannot, it closes file.
func flock(file *os.File, how int) error {
	err := syscall.Flock(int(file.Fd()), how|syscall.LOCK_NB)
	if err == nil {
		return nil
	}
	holder, _ := io.ReadAll(io.LimitReader(file, HolderBytes)) // only for the error message
	if errors.Is(err, syscall.EWOULDBLOCK) {
		locked := &HeldError{Directory: filepath.Dir(file.Name()), Holder: cmp.Or(strings.TrimSpace(string(holder)), "unknown")}
		if how == syscall.LOCK_EX && syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) == nil {
			locked.Holder, locked.Read = "unknown", true // the file names the last writer, not the reader
		}
		_ = file.Close()
		return locked
	}
	_ = file.Close()
	return fmt.Errorf("locking %s: %w", file.Name(), err)
}
