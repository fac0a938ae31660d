package loopfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// blockGroups is where the kernel bounds what groups of processes do to block devices (cgroup v1,
// Documentation/admin-guide/cgroup-v1/blkio-controller.rst).
const blockGroups = "/sys/fs/cgroup/blkio"

// Throttle lets a process write no more than so many bytes a second to the file system, and everybody
// else as much as before; 0 ends that. It counts what goes past the page cache. Until the test ends the process is in a
// group of its own.
func (f *FileSystem) Throttle(process int, bytesPerSecond int64) {
	f.t.Helper()
	group := filepath.Join(blockGroups, fmt.Sprint("ringlog-test-", os.Getpid()))
	limit := filepath.Join(group, "blkio.throttle.write_bps_device")
	err := os.Mkdir(group, 0o700)
	switch {
	case err == nil:
		f.t.Cleanup(func() {
			// It may have ended: a group goes when nobody is in it.
			if err := join(blockGroups, process); err != nil && !errors.Is(err, syscall.ESRCH) {
				f.t.Error(err)
			}
			if err := os.Remove(group); err != nil {
				f.t.Error(err)
			}
		})
	case !errors.Is(err, fs.ErrExist):
		f.t.Skipf("loopfs: %v; a throttled device needs the blkio controller of cgroup v1, and root", err)
	}
	if err := join(group, process); err != nil {
		f.t.Fatal(err)
	}
	var device unix.Stat_t
	if err := unix.Fstat(int(f.loop.Fd()), &device); err != nil {
		f.t.Fatal(err)
	}
	rule := fmt.Sprintf("%d:%d %d", unix.Major(device.Rdev), unix.Minor(device.Rdev), bytesPerSecond)
	if err := os.WriteFile(limit, []byte(rule), 0o600); err != nil {
		f.t.Skipf("loopfs: %v; a throttled device needs a kernel with CONFIG_BLK_DEV_THROTTLING", err)
	}
}

func join(group string, process int) error {
	return os.WriteFile(filepath.Join(group, "cgroup.procs"), []byte(strconv.Itoa(process)), 0o600)
}
