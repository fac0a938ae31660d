//go:build darwin || freebsd

package fsinfo

import "golang.org/x/sys/unix"

// identify returns a file's inode number and its creation time in nanoseconds.
func identify(path string) (inode uint64, born int64, err error) {
	var s unix.Stat_t
	err = unix.Stat(path, &s)
	return s.Ino, s.Btim.Nano(), err
}
