package system

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"ringlog/engine/disk"
)

// Stat carries out a disk.Stat. It takes one system call for each file.
func Stat(root *os.Root, files []disk.FileStatus) error {
	directory, err := root.Open(".")
	if err != nil {
		return err
	}
	defer directory.Close()
	descriptor := int(directory.Fd())
	for i := range files {
		f := &files[i]
		var status unix.Stat_t
		_, f.Err = Retry(func() (int, error) { return 0, unix.Fstatat(descriptor, f.Path, &status, 0) })
		f.Inode, f.Bytes, f.ModifiedNanos = status.Ino, status.Size, status.Mtim.Nano()
	}
	return nil
}

// inodeOf returns the inode number of name below root, or 0 if that is unknown.
func inodeOf(root *os.Root, name string) uint64 {
	info, err := root.Stat(name)
	if err != nil {
		return 0
	}
	return info.Sys().(*syscall.Stat_t).Ino
}
