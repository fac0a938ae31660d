package volume

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"ringlog/internal/drill/loopdev"
)

// Volume is a mounted file system on an emulated device.
type Volume struct {
	// Path is the mount point.
	Path string

	control io.WriteCloser
	device  string
	capped  bool
	// undo has the steps of Close, in reverse order.
	undo []func() error
}

// Mount makes a volume without latency or limits at path, a directory that it creates. It needs root, FUSE and chrt.
func Mount(path, fileSystem string, bytes int64) (_ *Volume, err error) {
	v := &Volume{Path: path}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("mount an emulated volume: %w", err), v.Close())
		}
	}()
	image, err := v.serveImage(bytes)
	if err != nil {
		return nil, err
	}
	defer image.Close() // the loop device holds it
	loop, err := loopdev.Attach(image)
	if err != nil {
		return nil, err
	}
	// A loop device keeps its settings for its next user.
	restore := func() error { return errors.Join(v.capDirtyPages(0), v.set("queue/write_cache", "write back")) }
	v.device, v.undo = filepath.Base(loop.Name()), append(v.undo, loop.Close, restore)
	if err := cmp.Or(unix.IoctlSetInt(int(loop.Fd()), unix.LOOP_SET_DIRECT_IO, 1), v.set("queue/write_cache", "write through")); err != nil {
		return nil, err
	}
	if err := loopdev.FormatAndMount(loop, fileSystem, path); err != nil {
		return nil, err
	}
	v.undo = append(v.undo, v.unmount)
	return v, nil
}

// serveImage starts the server and opens its file, which has no name afterwards.
func (v *Volume) serveImage(bytes int64) (*os.File, error) {
	connection, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("root and FUSE are needed: %w", err)
	}
	defer connection.Close()
	point, err := os.CreateTemp("", "volume-image-")
	if err != nil {
		return nil, err
	}
	defer os.Remove(point.Name())
	defer point.Close()
	if err := unix.Mount("volume", point.Name(), "fuse", 0, fmt.Sprintf("fd=%d,rootmode=%o,user_id=0,group_id=0", connection.Fd(), unix.S_IFREG)); err != nil {
		return nil, fmt.Errorf("root and FUSE are needed: %w", err)
	}
	defer unix.Unmount(point.Name(), unix.MNT_DETACH)
	server := exec.Command("chrt", "--fifo", "10", fmt.Sprintf("/proc/%d/exe", os.Getpid()))
	server.Env = append(os.Environ(), "GOMAXPROCS=1", fmt.Sprint(sizeVariable, "=", bytes))
	server.ExtraFiles, server.Stderr = []*os.File{connection}, os.Stderr
	server.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // it must outlive Ctrl-C
	if v.control, err = server.StdinPipe(); err == nil {
		err = server.Start()
	}
	connection.Close() // requests now fail, instead of hanging, if the server exits
	if err != nil {
		return nil, err
	}
	v.undo = append(v.undo, server.Wait, v.control.Close)
	return os.OpenFile(point.Name(), os.O_RDWR, 0)
}

// SetSpeed applies to later requests.
func (v *Volume) SetSpeed(speed Speed) error {
	return errors.Join(binary.Write(v.control, binary.NativeEndian, speed), v.capDirtyPages(speed.DirtyBytes))
}

func (v *Volume) capDirtyPages(bytes int64) error {
	wasCapped := v.capped
	switch v.capped = bytes > 0; {
	case v.capped:
		return errors.Join(v.set("bdi/strict_limit", "1"), v.set("bdi/max_bytes", fmt.Sprint(bytes)))
	case wasCapped:
		return errors.Join(v.set("bdi/strict_limit", "0"), v.set("bdi/max_ratio", "100"))
	}
	return nil
}

func (v *Volume) set(attribute, value string) error {
	return os.WriteFile(filepath.Join("/sys/block", v.device, attribute), []byte(value), 0)
}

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
func (v *Volume) Close() (err error) {
	for _, step := range slices.Backward(v.undo) {
		err = errors.Join(err, step())
	}
	return err
}
