package portable

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"ringlog/engine/disk"
	"ringlog/test/kit/seccomp"
)

const needsCachestat = "counting dirty pages needs cachestat (Linux 6.5) and a temporary directory on a disk"

func TestDurableWriteLeavesNoDirtyPageOrFails(t *testing.T) {
	type failures map[uint32]syscall.Errno
	for name, c := range map[string]struct {
		fail failures
		want error
	}{
		"one call":                 {fail: failures{unix.SYS_FDATASYNC: unix.EIO}},
		"an old kernel":            {fail: failures{unix.SYS_PWRITEV2: unix.ENOSYS}},
		"an unknown flag":          {fail: failures{unix.SYS_PWRITEV2: unix.EOPNOTSUPP}},
		"denied with EPERM":        {fail: failures{unix.SYS_PWRITEV2: unix.EPERM}},
		"denied with EACCES":       {fail: failures{unix.SYS_PWRITEV2: unix.EACCES}},
		"a failure is not retried": {failures{unix.SYS_PWRITEV2: unix.EIO}, unix.EIO},
		"the separate fsync fails": {failures{unix.SYS_PWRITEV2: unix.EPERM, unix.SYS_FDATASYNC: unix.EIO}, unix.EIO},
	} {
		t.Run(name, func(t *testing.T) {
			file, err := os.Create(filepath.Join(t.TempDir(), "journal"))
			if err != nil {
				t.Fatal(err)
			}
			defer file.Close()
			op := &disk.Operation{Kind: disk.Write, Buffer: disk.AlignedBytes(disk.BlockBytes)}
			write := func() (dirty bool) {
				new(Disk).run(&job{op, &openFile{file: file}})
				var pages unix.Cachestat_t
				return unix.Cachestat(uint(file.Fd()), new(unix.CachestatRange), &pages, 0) == nil && pages.Dirty+pages.Writeback > 0
			}
			if !write() {
				t.Skip(needsCachestat)
			}
			for number, cause := range c.fail {
				seccomp.FailCall(t, number, cause)
			}
			op.Flags = disk.Durable
			if dirty := write(); !errors.Is(op.Err, c.want) || op.Err == nil && (dirty || op.Done != disk.BlockBytes) {
				t.Errorf("wrote %d bytes, dirty: %v, error: %v, want %v", op.Done, dirty, op.Err, c.want)
			}
		})
	}
}
