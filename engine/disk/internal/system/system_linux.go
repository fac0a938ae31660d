package system

import (
	"errors"
	"os"
	"path"
	"syscall"

	"golang.org/x/sys/unix"

	"ringlog/engine/disk"

	"ringlog/internal/base/fsinfo"
)

// DirectFlag opens a file past the page cache.
const DirectFlag = unix.O_DIRECT

// probeName is made and removed at New where the file system has no nameless files.
const probeName = ".ringlog-direct-probe"

// TakesDirect says whether the root's file system takes direct I/O in units of disk.BlockBytes, which it does not on
// larger sectors, and whether that is safe.
//
// It is not on Btrfs. An fsync there can log the extents and checksums of direct writes that are still in flight, so after
// a power cut their blocks are unreadable. It does wait for buffered writes. Turning copy-on-write off would help neither
// existing files nor those in a snapshot.
func TakesDirect(root *os.Root) bool {
	if isOn(root, unix.BTRFS_SUPER_MAGIC) {
		return false
	}
	file, err := root.OpenFile(".", os.O_RDWR|unix.O_TMPFILE|DirectFlag, 0o600)
	if err != nil {
		// O_TMPFILE or O_DIRECT was refused; a file with a name tells which.
		file, err = root.OpenFile(probeName, os.O_RDWR|os.O_CREATE|DirectFlag, 0o600)
		defer root.Remove(probeName) // open(2) may have made it before it refused O_DIRECT
	}
	if err != nil {
		return false
	}
	defer file.Close()
	return fsinfo.DirectAlignment(file) <= disk.BlockBytes
}

// TakesDurableWrites reports whether RWF_DSYNC can be trusted below root. That is so only on ext4 and XFS, where the
// kernel issues a FUA write or runs the fsync itself.
func TakesDurableWrites(root *os.Root) bool {
	return isOn(root, unix.EXT4_SUPER_MAGIC) || isOn(root, unix.XFS_SUPER_MAGIC)
}

func isOn(root *os.Root, fileSystem uint32) bool {
	directory, err := root.Open(".")
	if err != nil {
		return false
	}
	defer directory.Close()
	var status unix.Statfs_t
	return unix.Fstatfs(int(directory.Fd()), &status) == nil && uint32(status.Type) == fileSystem
}

// WriteDurably is pwrite with RWF_DSYNC. Where the kernel or a seccomp profile rejects that call, it writes and fsyncs.
func WriteDurably(descriptor int, data []byte, offset int64) (int, error) {
	n, err := Retry(func() (int, error) { return unix.Pwritev2(descriptor, [][]byte{data}, offset, unix.RWF_DSYNC) })
	if notSupported(err) || errors.Is(err, os.ErrPermission) {
		return writeAndFlush(descriptor, data, offset)
	}
	return n, err
}

// WriteVector is pwritev.
func WriteVector(descriptor int, parts [][]byte, offset int64) (int, error) {
	return Retry(func() (int, error) { return unix.Pwritev(descriptor, parts, offset) })
}

// Flush is fdatasync.
func Flush(descriptor int) error {
	_, err := Retry(func() (int, error) { return 0, unix.Fdatasync(descriptor) })
	return err
}

// SyncFilesystem is syncfs and then fdatasync of the same file, without which
// XFS leaves the device's cache unflushed when its log is clean.
// Where syncfs is not known to be durable, it syncs every file below root instead.
func SyncFilesystem(root *os.Root, descriptor int) error {
	if info, err := fsinfo.OfDescriptor(descriptor); err != nil || !info.SyncfsDurable {
		return syncTree(root, descriptor)
	}
	if _, err := Retry(func() (int, error) { return 0, unix.Syncfs(descriptor) }); err != nil {
		return err
	}
	return Flush(descriptor)
}

// Preallocate reserves the range. A file system without fallocate gets the
// size only: the promise that later writes find space is then not the disk's to keep.
func Preallocate(descriptor int, offset, length int64) error {
	_, err := Retry(func() (int, error) { return 0, unix.Fallocate(descriptor, 0, offset, length) })
	if !notSupported(err) {
		return err
	}
	var status unix.Stat_t
	if err := unix.Fstat(descriptor, &status); err != nil {
		return err
	}
	if status.Size >= offset+length {
		return nil
	}
	return unix.Ftruncate(descriptor, offset+length)
}

// ZeroRange zeroes the range, by writing zeros where there is no call for it. It avoids the call on a nearly full disk:
// XFS frees the blocks and allocates them again, and either step can fail there.
func ZeroRange(descriptor int, offset, length int64) error {
	if isNearlyFull(descriptor) && zeroInPlace(descriptor, offset, offset+length) {
		return nil
	}
	_, err := Retry(func() (int, error) {
		return 0, unix.Fallocate(descriptor, unix.FALLOC_FL_ZERO_RANGE, offset, length)
	})
	if !notSupported(err) {
		return err
	}
	return writeZeros(descriptor, offset, length)
}

func isNearlyFull(descriptor int) bool {
	const freeBytesMin = 64 << 20
	var status unix.Statfs_t
	return unix.Fstatfs(descriptor, &status) == nil && status.Bavail*uint64(status.Bsize) < freeBytesMin
}

// zeroInPlace overwrites the extents of [from, to) that have data, and reports whether the range then reads as zeros.
func zeroInPlace(descriptor int, from, to int64) bool {
	for from < to && !IsZero(descriptor, from, to-from) {
		data, err := unix.Seek(descriptor, from, unix.SEEK_DATA)
		if err != nil {
			return false
		}
		hole, err := unix.Seek(descriptor, data, unix.SEEK_HOLE)
		const mask = disk.BlockBytes - 1 // the file system's blocks may be smaller
		start, end := max(from, data&^mask), min(to, (hole+mask)&^mask)
		if err != nil || end <= start || writeZeros(descriptor, start, end-start) != nil {
			return false
		}
		from = end
	}
	return true
}

// IsZero says whether the range lies within the file and has no byte that was ever written, as far as the file
// system keeps account of that (unwritten extents and holes): it reads as zeros without being touched. Of a file that was just used
// memory knows it.
func IsZero(descriptor int, offset, length int64) bool {
	var status unix.Stat_t
	if unix.Fstat(descriptor, &status) != nil || status.Size < offset+length {
		return false
	}
	next, err := unix.Seek(descriptor, offset, unix.SEEK_DATA)
	return err == syscall.ENXIO || err == nil && next >= offset+length
}

// Exchange is renameat2 with RENAME_EXCHANGE. EINVAL is what a file system without it says.
func Exchange(root *os.Root, one, two string) error {
	err := openParents(root, one, two, func(first, second int) error {
		_, err := Retry(func() (int, error) {
			return 0, unix.Renameat2(first, path.Base(one), second, path.Base(two), unix.RENAME_EXCHANGE)
		})
		return err
	})
	if err == syscall.EINVAL || notSupported(err) {
		return syscall.EOPNOTSUPP
	}
	return err
}

func notSupported(err error) bool {
	return errors.Is(err, syscall.EOPNOTSUPP) || errors.Is(err, syscall.ENOSYS)
}
