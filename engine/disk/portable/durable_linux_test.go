package portable

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"ringlog/engine/disk"
)

// failCall makes a system call fail on the test's thread, which ends with the test.
func failCall(t *testing.T, number uint32, cause syscall.Errno) {
	runtime.LockOSThread()
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: number, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(cause)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_ = unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) // the next call fails without it
	if _, _, errno := syscall.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program))); errno != 0 {
		t.Skipf("no seccomp filters: %v", errno)
	}
}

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
				t.Skip("the system does not report dirty pages")
			}
			for number, cause := range c.fail {
				failCall(t, number, cause)
			}
			op.Flags = disk.Durable
			if dirty := write(); !errors.Is(op.Err, c.want) || op.Err == nil && (dirty || op.Done != disk.BlockBytes) {
				t.Errorf("wrote %d bytes, dirty: %v, error: %v, want %v", op.Done, dirty, op.Err, c.want)
			}
		})
	}
}
