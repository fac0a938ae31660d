package system

import (
	"os"

	"golang.org/x/sys/unix"
)

// mapFile creates the file and maps it. It supports only file systems on which a shared mapping is the page cache.
func mapFile(root *os.Root, name string, size int64) ([]byte, error) {
	file, err := root.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, FileMode)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	descriptor := int(file.Fd())
	var status unix.Statfs_t
	if err := unix.Fstatfs(descriptor, &status); err != nil {
		return nil, err
	}
	switch status.Type {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.TMPFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC:
	default:
		return nil, unix.EOPNOTSUPP
	}
	if err := Preallocate(descriptor, 0, size); err != nil {
		return nil, err
	}
	return unix.Mmap(descriptor, 0, int(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
}

func prefault(memory []byte) error {
	err := unix.Madvise(memory, unix.MADV_POPULATE_WRITE)
	if err == unix.EINVAL { // before Linux 5.14
		return unix.EOPNOTSUPP
	}
	return err
}
