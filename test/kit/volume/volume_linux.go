package volume

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"ringlog/admin/drill/loopdev"
)

// Volume is a mounted file system on an emulated device.
type Volume struct {
	// Path is the mount point.
	Path string

	device *Device
}

// Mount makes a volume without latency or limits at path, a directory that it creates. It needs root, FUSE and chrt.
func Mount(path, fileSystem string, bytes int64) (*Volume, error) {
	device, err := attach(setup{Bytes: bytes})
	if err != nil {
		return nil, err
	}
	if err := loopdev.FormatAndMount(device.Loop, fileSystem, path); err != nil {
		return nil, errors.Join(fmt.Errorf("mount an emulated volume: %w", err), device.Close())
	}
	return &Volume{Path: path, device: device}, nil
}

// SetSpeed applies to later requests.
func (v *Volume) SetSpeed(speed Speed) error { return v.device.SetSpeed(speed) }

// DropCache writes the volume's files back and removes them from the page cache.
func (v *Volume) DropCache() error {
	unix.Sync()
	return filepath.WalkDir(v.Path, func(path string, _ fs.DirEntry, _ error) error {
		file, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) { // deleted meanwhile
			return nil
		}
		if err != nil {
			return err
		}
		defer file.Close()
		return unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED)
	})
}

// unmount retries for a while, because io_uring releases files some time after its process has exited.
func (v *Volume) unmount() error {
	for range 50 {
		if unix.Unmount(v.Path, 0) == nil {
			return os.Remove(v.Path)
		}
		time.Sleep(100 * time.Millisecond)
	}
	return errors.Join(fmt.Errorf("%s was removed while in use", v.Path), unix.Unmount(v.Path, unix.MNT_DETACH), os.Remove(v.Path))
}

// Close removes the volume with its data.
func (v *Volume) Close() error { return errors.Join(v.unmount(), v.device.Close()) }
