package loopfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"ringlog/admin/drill/loopdev"
)

// FileSystem is a file system on a loop device of its own, mounted at Path.
type FileSystem struct {
	Path string

	t    testing.TB
	kind Kind
	loop *os.File // held open: the device detaches itself when nobody has it

	detached bool
}

const (
	// unmountTimeout bounds the wait for the kernel to let go of the files of a
	// ring that was closed, which it does behind its owner's back.
	unmountTimeout = 30 * time.Second

	// spareBytes is what must be free where an image is put, besides the image.
	spareBytes = 1 << 30
)

// New makes a file system of some bytes and mounts it, until the test ends.
// Where that is impossible the test is skipped with the reason and the remedy.
func New(t testing.TB, kind Kind, bytes int64) *FileSystem {
	t.Helper()
	maker := findMaker(t, kind)
	image, err := newImage(t, bytes)
	if err != nil {
		t.Fatal(err)
	}
	defer image.Close() // the device holds it
	loop, err := loopdev.Attach(image)
	if err != nil {
		t.Skipf("%v; %s", err, remedy)
	}
	f := &FileSystem{Path: filepath.Join(t.TempDir(), string(kind)), t: t, kind: kind, loop: loop}
	t.Cleanup(func() { loop.Close() })
	if output, err := exec.Command(maker, "-q", loop.Name()).CombinedOutput(); err != nil {
		t.Fatalf("loopfs: %s %s: %v\n%s", maker, loop.Name(), err, output)
	}
	if err := os.Mkdir(f.Path, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := f.mount(); err != nil {
		t.Skipf("%v; %s", err, remedy)
	}
	t.Cleanup(func() {
		if err := f.unmount(); err != nil {
			t.Error(err)
		}
	})
	return f
}

// findMaker returns the path of mkfs, or skips a test that cannot make and mount the file system.
func findMaker(t testing.TB, kind Kind) string {
	t.Helper()
	if errIsolation != nil {
		t.Skipf("%v; %s", errIsolation, remedy)
	}
	maker, err := exec.LookPath("mkfs." + string(kind))
	if err != nil {
		t.Skipf("%v; %s", err, remedy)
	}
	return maker
}

// newImage returns a sparse file without a name: in memory if there is plenty,
// because a flush costs nothing there and the loop device has no cache to lose.
func newImage(t testing.TB, bytes int64) (*os.File, error) {
	directory := "/dev/shm"
	var state unix.Statfs_t
	if err := unix.Statfs(directory, &state); err != nil || int64(state.Bavail)*state.Bsize < bytes+spareBytes {
		directory = t.TempDir()
	}
	image, err := os.CreateTemp(directory, "ringlog-loopfs-")
	if err != nil {
		return nil, fmt.Errorf("loopfs: make an image: %w", err)
	}
	if err := errors.Join(os.Remove(image.Name()), image.Truncate(bytes)); err != nil {
		image.Close()
		return nil, fmt.Errorf("loopfs: make an image: %w", err)
	}
	return image, nil
}

// ReadOnly makes the file system read-only under those who write to it, as it becomes by itself when it finds
// something wrong (errors=remount-ro). Remount makes it writable again. Only ext4 has it.
func (f *FileSystem) ReadOnly() {
	f.t.Helper()
	if err := unix.Mount(f.loop.Name(), f.Path, string(f.kind), unix.MS_REMOUNT|unix.MS_NOATIME, "errors=remount-ro"); err != nil {
		f.t.Fatalf("loopfs: remount %s: %v", f.kind, err)
	}
	trigger := filepath.Join("/sys/fs", string(f.kind), filepath.Base(f.loop.Name()), "trigger_fs_error")
	if err := os.WriteFile(trigger, []byte("1"), 0o200); err != nil {
		f.t.Skipf("loopfs: %v; %s", err, remedy)
	}
}

// Fail makes the device return an I/O error for every read and write, until Remount. It keeps what it has stored.
func (f *FileSystem) Fail() {
	f.t.Helper()
	f.limit(512)
}

// Recover ends Fail without unmounting the file system.
func (f *FileSystem) Recover() {
	f.t.Helper()
	f.limit(0)
}

// limit shrinks the device, which rejects I/O beyond its end. 0 restores its size.
func (f *FileSystem) limit(bytes uint64) {
	f.t.Helper()
	status, err := unix.IoctlLoopGetStatus64(int(f.loop.Fd()))
	if err == nil && status.Sizelimit != bytes {
		status.Sizelimit = bytes
		err = unix.IoctlLoopSetStatus64(int(f.loop.Fd()), status)
	}
	if err != nil {
		f.t.Fatalf("loopfs: resize %s: %v", f.loop.Name(), err)
	}
}

// Detach unmounts the file system even if it is in use (umount -l), until Remount. Open files keep working, and Path
// is an empty directory.
func (f *FileSystem) Detach() {
	f.t.Helper()
	if err := unix.Unmount(f.Path, unix.MNT_DETACH); err != nil {
		f.t.Fatalf("loopfs: detach %s: %v", f.Path, err)
	}
	f.detached = true
}

// awaitRelease waits until the kernel has released a detached file system. Mounting it earlier would revive it with
// its caches and errors.
func (f *FileSystem) awaitRelease() error {
	again := time.NewTicker(10 * time.Millisecond)
	defer again.Stop()
	for began := time.Now(); ; <-again.C {
		device, err := os.OpenFile(f.loop.Name(), os.O_RDONLY|os.O_EXCL, 0)
		if err == nil {
			return device.Close()
		}
		if !errors.Is(err, unix.EBUSY) || time.Since(began) > unmountTimeout {
			return fmt.Errorf("loopfs: the file system is still in use: %w", err)
		}
	}
}

// Remount unmounts the file system and mounts it again, as after a restart of
// the machine. No file on it may be open.
func (f *FileSystem) Remount() {
	f.t.Helper()
	if err := f.unmount(); err != nil {
		f.t.Fatal(err)
	}
	if f.detached {
		if err := f.awaitRelease(); err != nil {
			f.t.Fatal(err)
		}
		f.detached = false
	}
	f.limit(0)
	if err := f.mount(); err != nil {
		f.t.Fatal(err)
	}
}

func (f *FileSystem) mount() error {
	if err := unix.Mount(f.loop.Name(), f.Path, string(f.kind), unix.MS_NOATIME, ""); err != nil {
		return fmt.Errorf("loopfs: mount %s: %w", f.kind, err)
	}
	return nil
}

func (f *FileSystem) unmount() error {
	again := time.NewTicker(time.Millisecond)
	defer again.Stop()
	deadline := time.After(unmountTimeout)
	for {
		err := unix.Unmount(f.Path, 0)
		if !errors.Is(err, unix.EBUSY) {
			if errors.Is(err, unix.EINVAL) || errors.Is(err, fs.ErrNotExist) {
				return nil // it is not mounted: a mount failed
			}
			return err
		}
		select {
		case <-deadline:
			return fmt.Errorf("loopfs: unmount %s: something on it stays open: %w", f.kind, err)
		case <-again.C:
		}
	}
}

// FreeBytes is how much can be written to the file system.
func (f *FileSystem) FreeBytes() int64 {
	f.t.Helper()
	var state unix.Statfs_t
	if err := unix.Statfs(f.Path, &state); err != nil {
		f.t.Fatal(err)
	}
	return int64(state.Bavail) * state.Bsize
}
