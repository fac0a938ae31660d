package raftctl

import (
	"os"

	"golang.org/x/sys/unix"
)

// scratchFile returns an empty file without a name. It needs no writable directory, which containers often lack.
func scratchFile() (*os.File, error) {
	fd, err := unix.MemfdCreate(fileName, unix.MFD_CLOEXEC)
	if err != nil {
		return unlinkedFile()
	}
	return os.NewFile(uintptr(fd), fileName), nil
}
