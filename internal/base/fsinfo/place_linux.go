package fsinfo

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

func identify(path string) (fileID, error) {
	var x unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_INO|unix.STATX_BTIME, &x) == nil && x.Mask&unix.STATX_BTIME != 0 {
		return fileID{unix.Mkdev(x.Dev_major, x.Dev_minor), x.Ino, x.Btime.Sec*1e9 + int64(x.Btime.Nsec)}, nil
	}
	var s unix.Stat_t
	err := unix.Stat(path, &s)
	return fileID{device: uint64(s.Dev), inode: s.Ino}, err
}

// attachment tells apart the volumes that have had one device number since boot: by the disk's sequence number (Linux
// 5.15), or else by the mount's unique id (6.8), which also changes with each new container.
func attachment(path string, device uint64) string {
	return attachmentIn("/sys/dev/block", path, device)
}

func attachmentIn(devices, path string, device uint64) string {
	block := fmt.Sprintf("%s/%d:%d/", devices, unix.Major(device), unix.Minor(device))
	for _, name := range []string{"diskseq", "../diskseq"} { // the second is for a partition
		if sequence, err := os.ReadFile(block + name); err == nil {
			return string(sequence)
		}
	}
	var x unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_MNT_ID_UNIQUE, &x) == nil && x.Mask&unix.STATX_MNT_ID_UNIQUE != 0 {
		return fmt.Sprint(x.Mnt_id)
	}
	return ""
}

func bootID() (string, error) {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return string(id), err
}
