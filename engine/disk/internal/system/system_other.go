//go:build unix && !linux

package system

import (
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// DirectFlag is empty: systems without O_DIRECT write through the page cache.
const DirectFlag = 0

// TakesDirect says whether the root's file system opens files with O_DIRECT.
func TakesDirect(*os.Root) bool { return false }

// TakesDurableWrites reports whether WriteDurably needs only one system call.
func TakesDurableWrites(*os.Root) bool { return false }

// WriteDurably writes and fsyncs.
func WriteDurably(descriptor int, data []byte, offset int64) (int, error) {
	return writeAndFlush(descriptor, data, offset)
}

// NewBufferedFile returns nil, and the caller uses the descriptor as it is: only Linux can write a range back without an fsync.
func NewBufferedFile(int) *BufferedFile { return nil }

// writeBack is never reached.
func (*BufferedFile) writeBack(int64, int64) error { return nil }

// WriteVector writes parts one after the other, up to the first short write.
func WriteVector(descriptor int, parts [][]byte, offset int64) (done int, err error) {
	for _, part := range parts {
		n, err := Retry(func() (int, error) { return unix.Pwrite(descriptor, part, offset+int64(done)) })
		if done += max(n, 0); err != nil || n < len(part) {
			return done, err
		}
	}
	return done, nil
}

// fullFlush is F_FULLFSYNC of macOS, where fsync leaves the device's cache alone.
const fullFlush = 51

// Flush is fsync, and on macOS what fsync is elsewhere.
func Flush(descriptor int) error {
	fsync := func() error { return unix.Fsync(descriptor) }
	full := func() error {
		_, err := unix.FcntlInt(uintptr(descriptor), fullFlush, 0)
		return err
	}
	_, err := Retry(func() (int, error) {
		if runtime.GOOS == "darwin" {
			return 0, fullFsyncOr(full, fsync)
		}
		return 0, fsync()
	})
	return err
}

// SyncFilesystem syncs every file below root: sync(2) may return before the data is durable.
func SyncFilesystem(root *os.Root, descriptor int) error { return syncTree(root, descriptor) }

// Exchange is left to systems that all file systems of follow in it.
func Exchange(*os.Root, string, string) error { return syscall.EOPNOTSUPP }

// Preallocate sets the size only: there is no portable call that reserves.
func Preallocate(descriptor int, offset, length int64) error {
	var status unix.Stat_t
	if err := unix.Fstat(descriptor, &status); err != nil {
		return err
	}
	if status.Size >= offset+length {
		return nil
	}
	return unix.Ftruncate(descriptor, offset+length)
}

// ZeroRange writes zeros.
func ZeroRange(descriptor int, offset, length int64) error {
	return writeZeros(descriptor, offset, length)
}
