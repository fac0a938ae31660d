package loopdev

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"ringlog/internal/base/procfs"
)

// LimitDevice applies the limits of spec to all requests, including the kernel's write-back and the file system's
// journal, which Limit misses. It also caps the device's dirty pages, so that the page cache cannot hide the limit.
//
// The rules are in the root cgroup, which only cgroup v1 allows. They last until UnlimitDevice or Close.
func (v *Volume) LimitDevice(spec Spec, dirtyBytes int64) error {
	if ownCgroup("blkio") != v.controller.dir {
		return errors.New("limiting a whole device needs cgroup v1, and a process in the root of its blkio hierarchy")
	}
	v.deviceLimited = true
	return errors.Join(v.setLimits(v.controller.dir, spec), v.setWriteBack("strict_limit", 1), v.setWriteBack("max_bytes", dirtyBytes))
}

// UnlimitDevice undoes LimitDevice.
func (v *Volume) UnlimitDevice() error {
	if !v.deviceLimited {
		return nil
	}
	v.deviceLimited = false
	return errors.Join(v.setLimits(v.controller.dir, Spec{}), v.setWriteBack("strict_limit", 0), v.setWriteBack("max_ratio", 100))
}

// setWriteBack needs Linux 6.2.
func (v *Volume) setWriteBack(setting string, value int64) error {
	return writeNumber(filepath.Join("/sys/block", filepath.Base(v.loop.Name()), "bdi", setting), value)
}

// LimitNewMemory limits the memory, including the page cache, that a child process gains until release is called.
// What it already has stays charged to the caller's cgroup.
func LimitNewMemory(pid int, bytes int64) (release func() error, _ error) {
	parent := ownCgroup("memory")
	cgroup, err := os.MkdirTemp(parent, "ringlog-")
	if err != nil {
		return nil, fmt.Errorf("create a cgroup with the memory controller of cgroup v1: %w", err)
	}
	join := func(dir string) error { return writeNumber(filepath.Join(dir, "cgroup.procs"), int64(pid)) }
	release = func() error { return errors.Join(join(parent), os.Remove(cgroup)) }
	if err := errors.Join(writeNumber(filepath.Join(cgroup, "memory.limit_in_bytes"), bytes), join(cgroup)); err != nil {
		return nil, errors.Join(err, release())
	}
	return release, nil
}

// ownCgroup returns the directory of this process in a hierarchy of cgroup v1.
func ownCgroup(controller string) string {
	own, _ := os.ReadFile("/proc/self/cgroup")
	mounts, _ := os.ReadFile("/proc/self/mountinfo")
	return procfs.ControlGroupsV1(string(own), string(mounts), controller)[0]
}

func writeNumber(path string, value int64) error {
	return os.WriteFile(path, strconv.AppendInt(nil, value, 10), 0)
}
