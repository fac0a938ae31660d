package fsinfo

import "golang.org/x/sys/unix"

// identify returns a file's inode number, and its creation time in nanoseconds or 0.
func identify(path string) (inode uint64, born int64, err error) {
	var x unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_INO|unix.STATX_BTIME, &x) == nil && x.Mask&unix.STATX_BTIME != 0 {
		return x.Ino, x.Btime.Sec*1e9 + int64(x.Btime.Nsec), nil
	}
	var s unix.Stat_t
	err = unix.Stat(path, &s)
	return s.Ino, 0, err
}
