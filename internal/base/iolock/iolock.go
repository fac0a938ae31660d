// Package iolock keeps a new engine out of a directory for as long as another one can write there.
//
// A request that has reached the device outlives its process, while the process's locks end with it. A late write could
// then land on what the successor has acknowledged. So each ring holds a shared flock on its directory through a
// registered file, which the kernel closes only after the ring's last request, whatever its kind. The successor waits
// until it could lock the directory exclusively.
//
// The portable backend holds the same lock through an ordinary descriptor. So with either backend, a running engine stays
// alone even if somebody removes the lock file of its data directory.
package iolock

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"
)

// ErrPending means that an engine or its ring still uses the directory.
var ErrPending = errors.New("disk operations of an earlier process are still in flight, or its lock file was removed while it runs; check the device (dmesg) and the processes (fuser)")

// Hold takes the shared lock of an open directory. It lasts until Release, or until the file's last reference is gone.
func Hold(directory int) error {
	return lockWithin(directory, syscall.LOCK_SH, time.Second) // Await holds its lock for a moment
}

// Release ends Hold for all references to the file.
func Release(directory int) error { return syscall.Flock(directory, syscall.LOCK_UN) }

// Await waits until no backend uses the directory, or returns ErrPending after timeout.
func Await(path string, timeout time.Duration) error {
	directory, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer directory.Close()
	switch err := lockWithin(int(directory.Fd()), syscall.LOCK_EX, timeout); err {
	case nil:
		return Release(int(directory.Fd()))
	case syscall.EWOULDBLOCK:
		return fmt.Errorf("cannot use %s yet: %w", path, ErrPending)
	}
	return nil // no ring opens on a file system that cannot lock directories
}

func lockWithin(file, how int, timeout time.Duration) error {
	for end := time.Now().Add(timeout); ; time.Sleep(5 * time.Millisecond) {
		err := syscall.Flock(file, how|syscall.LOCK_NB)
		if retry := err == syscall.EINTR || err == syscall.EWOULDBLOCK && time.Now().Before(end); !retry {
			return err
		}
	}
}
