package fsinfo

// statfs shows the project quotas of ext4 and XFS, but not the limit of a Btrfs subvolume. Btrfs copies on write, so
// at that limit even preallocated files reject writes, and a broker that reached it could not start again. The limit
// is therefore read from sysfs, which needs Linux 5.9 and no privileges, and treated as the size of the file system.

import (
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"unsafe"
	"uuid"

	"golang.org/x/sys/unix"
)

// From linux/btrfs.h and linux/btrfs_tree.h.
const (
	btrfsInodeLookup = 0xd0009412
	btrfsFSInfo      = 0x8400941f
	btrfsStartSync   = 0x80089418
	btrfsRootInode   = 256
)

// uncommittedMin is the least uncommitted space that is worth an early commit.
const uncommittedMin = 1 << 20

// withQuota lowers the sizes to the quota of the Btrfs subvolume that holds an open file, if it has one.
func withQuota(info Info, descriptor int) Info {
	directory, err := qgroupDirectory(descriptor)
	if err != nil {
		return info
	}
	info, uncommitted := withQgroup(info, os.DirFS(directory))
	// Overwritten blocks count twice until the next commit, which can be 30 s away.
	if uncommitted > max(info.FreeBytes/4, uncommittedMin) {
		var transaction uint64
		_ = ioctl(descriptor, btrfsStartSync, unsafe.Pointer(&transaction)) // the periodic commit does the same
	}
	return info
}

// withQgroup applies the limits in a qgroup's directory. If there is one, it also returns the bytes that are charged
// for changes since the last commit.
func withQgroup(info Info, qgroup fs.FS) (limited Info, uncommitted int64) {
	number := func(name string) int64 {
		text, _ := fs.ReadFile(qgroup, name) // missing unless quotas are enabled
		value, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
		return value
	}
	for _, usage := range []string{"referenced", "exclusive"} {
		limit := number("max_" + usage)
		if limit <= 0 {
			continue
		}
		uncommitted = number("rsv_data") + number("rsv_meta_pertrans") + number("rsv_meta_prealloc")
		info.TotalBytes = min(info.TotalBytes, limit)
		info.FreeBytes = min(info.FreeBytes, max(limit-number(usage)-uncommitted, 0))
	}
	return info, uncommitted
}

func qgroupDirectory(descriptor int) (string, error) {
	var fileSystem struct {
		_  [2]uint64
		id uuid.UUID
		_  [992]byte
	}
	if err := ioctl(descriptor, btrfsFSInfo, unsafe.Pointer(&fileSystem)); err != nil {
		return "", err
	}
	lookup := struct {
		subvolume, inode uint64
		_                [4080]byte
	}{inode: btrfsRootInode}
	if err := ioctl(descriptor, btrfsInodeLookup, unsafe.Pointer(&lookup)); err != nil {
		return "", err
	}
	return fmt.Sprintf("/sys/fs/btrfs/%s/qgroups/0_%d", fileSystem.id, lookup.subvolume), nil
}

func ioctl(descriptor int, request uintptr, argument unsafe.Pointer) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(descriptor), request, uintptr(argument)); errno != 0 {
		return errno
	}
	return nil
}
