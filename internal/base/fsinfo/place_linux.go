package fsinfo

import (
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

func bootID() (string, error) {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return string(id), err
}
