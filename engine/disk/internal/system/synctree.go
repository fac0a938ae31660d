package system

import (
	"errors"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"ringlog/internal/base/datadir"
)

// syncTree fsyncs every file and directory below root, and then flushes the device's cache
// through descriptor.
func syncTree(root *os.Root, descriptor int) error {
	err := datadir.Walk(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && (entry.IsDir() || entry.Type().IsRegular()) {
			err = syncName(root, name, entry.IsDir())
		}
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
			return nil // removed meanwhile, or not ours
		}
		return err
	})
	if err != nil {
		return err
	}
	return Flush(descriptor)
}

func syncName(root *os.Root, name string, directory bool) error {
	file, err := root.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = Retry(func() (int, error) { return 0, unix.Fsync(int(file.Fd())) })
	if directory && err == syscall.EINVAL {
		return nil // the file system has no fsync for directories
	}
	return err
}
