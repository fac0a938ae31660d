package loopdev

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// formatFlags keep the image allocated, and leave no initialization to run during a measurement.
var formatFlags = map[string][]string{
	"ext4":  {"-q", "-b", "4096", "-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=0"},
	"xfs":   {"-q", "-K"},
	"btrfs": {"-q", "-K"},
}

// Volume is a mounted file system in memory.
type Volume struct {
	// Path is the mount point.
	Path string

	spec       Spec
	controller controller
	loop       *os.File
	cgroup     string
}

// Mount makes a volume at path, a directory that it creates.
func Mount(path string, spec Spec) (*Volume, error) {
	controller, err := findController(cgroupRoot)
	if err != nil {
		return nil, err
	}
	fd, err := unix.MemfdCreate("ringlog-volume", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create an image: %w", err)
	}
	image := os.NewFile(uintptr(fd), "image")
	defer image.Close() // the device holds it
	if err := image.Truncate(spec.Bytes); err != nil {
		return nil, err
	}
	_ = unix.Fallocate(fd, 0, 0, spec.Bytes) // if this fails, writes allocate the pages
	v := &Volume{spec: spec, controller: controller}
	if v.loop, err = Attach(image); err != nil {
		return nil, err
	}
	if err := v.setUp(path); err != nil {
		return nil, errors.Join(err, v.Close())
	}
	return v, nil
}

func (v *Volume) setUp(path string) error {
	// The name is unique while the device is attached. The empty cgroup of a killed process is reused.
	cgroup := filepath.Join(v.controller.dir, "ringlog-"+filepath.Base(v.loop.Name()))
	if err := os.MkdirAll(cgroup, 0o755); err != nil {
		return fmt.Errorf("create a cgroup: %w", err)
	}
	v.cgroup = cgroup
	if err := FormatAndMount(v.loop, v.spec.FileSystem, path); err != nil {
		return err
	}
	v.Path = path
	return nil
}

// FormatAndMount makes a file system on a loop device and mounts it at path, a directory that it creates.
func FormatAndMount(loop *os.File, kind, path string) error {
	if output, err := exec.Command("mkfs."+kind, append(formatFlags[kind], loop.Name())...).CombinedOutput(); err != nil {
		return fmt.Errorf("mkfs.%s: %w: %s", kind, err, output)
	}
	if err := os.Mkdir(path, 0o700); err != nil {
		return err
	}
	if err := unix.Mount(loop.Name(), path, kind, unix.MS_NOATIME, ""); err != nil {
		return fmt.Errorf("mount %s: %w", kind, err)
	}
	return nil
}

// Limit subjects a process to the volume's limits.
func (v *Volume) Limit(pid int) error {
	if err := v.setLimits(v.cgroup, v.spec); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(v.cgroup, "cgroup.procs"), fmt.Append(nil, pid), 0)
}

// Unlimit lifts the limits. A process cannot exit while its requests wait for them.
func (v *Volume) Unlimit() error { return v.setLimits(v.cgroup, Spec{}) }

func (v *Volume) setLimits(cgroup string, spec Spec) error {
	var stat unix.Stat_t
	if err := unix.Fstat(int(v.loop.Fd()), &stat); err != nil {
		return err
	}
	device := fmt.Sprintf("%d:%d", unix.Major(uint64(stat.Rdev)), unix.Minor(uint64(stat.Rdev)))
	for file, rule := range v.controller.rules(device, spec) {
		if err := os.WriteFile(filepath.Join(cgroup, file), []byte(rule), 0); err != nil {
			return fmt.Errorf("set the limits of %s: %w", v.loop.Name(), err)
		}
	}
	return nil
}

// Close removes the volume. The processes given to Limit must have exited.
func (v *Volume) Close() (err error) {
	if v.cgroup != "" {
		err = os.Remove(v.cgroup)
	}
	if v.Path != "" { // detached, because io_uring releases files some time after its process
		err = errors.Join(err, os.NewSyscallError("umount", unix.Unmount(v.Path, unix.MNT_DETACH)))
	}
	return errors.Join(err, v.loop.Close())
}
