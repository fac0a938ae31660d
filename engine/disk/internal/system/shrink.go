package system

import (
	"os"
	"syscall"
)

// Shrink truncates name below root to at most size bytes. It fails with EMLINK if the data is
// reachable under another name, such as a hard link in a backup.
func Shrink(root *os.Root, name string, size int64) error {
	info, err := root.Lstat(name)
	if err != nil {
		return err
	}
	if status, ok := info.Sys().(*syscall.Stat_t); !ok || status.Nlink != 1 || !info.Mode().IsRegular() {
		return syscall.EMLINK
	}
	file, err := root.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	return file.Truncate(min(size, info.Size()))
}
