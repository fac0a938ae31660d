//go:build darwin || freebsd

package fsinfo

import "golang.org/x/sys/unix"

func identify(path string) (fileID, error) {
	var s unix.Stat_t
	err := unix.Stat(path, &s)
	return fileID{uint64(s.Dev), s.Ino, s.Btim.Nano()}, err
}

func attachment(string, uint64) string { return "" }

func bootID() (string, error) {
	id, err := unix.SysctlRaw("kern.boottime")
	return string(id), err
}
