//go:build !unix

package nodedir

import (
	"errors"
	"os"
	"path/filepath"
)

// lockFile is the path of a file that must not exist, for systems without flock(2). It has to be removed by hand after a crash.
type lockFile string

const stoppedSuffix = ".stopped"

// SetStopped keeps a second file while the broker is stopped, because the lock file does not outlive it.
func (d *Dir) SetStopped(stopped bool) (err error) {
	if path := string(d.lock) + stoppedSuffix; stopped {
		err = WriteFile(path, "")
	} else if err = os.Remove(path); errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return err
}

// Lock takes the lock of dir, or returns a *HeldError.
func Lock(dir string) (*Dir, error) {
	path := filepath.Join(dir, LockName)
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, os.ErrExist) {
		return nil, &HeldError{Directory: dir, Holder: "unknown (remove " + path + " if no broker runs there)"}
	}
	if err != nil {
		return nil, wrap(err)
	}
	_, err = os.Lstat(path + stoppedSuffix)
	return &Dir{path: dir, lock: lockFile(path), stopped: err == nil}, file.Close()
}

// Share returns a *HeldError when a broker uses dir. It cannot keep one from starting.
func Share(dir string) (*Dir, error) {
	path := filepath.Join(dir, LockName)
	_, err := os.Lstat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, wrap(err)
	}
	return nil, &HeldError{Directory: dir, Holder: "unknown (remove " + path + " if no broker runs there)"}
}

func (l lockFile) hasName() bool {
	_, err := os.Lstat(string(l))
	return !errors.Is(err, os.ErrNotExist)
}

// Release unlocks the directory.
func (d *Dir) Release() error { return os.Remove(string(d.lock)) }
