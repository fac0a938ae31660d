package storedir

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// exchange swaps two entries of dir atomically. The error matches errors.ErrUnsupported if the file system cannot.
func exchange(dir *os.File, one, two string) error {
	err := unix.Renameat2(int(dir.Fd()), one, int(dir.Fd()), two, unix.RENAME_EXCHANGE)
	if err == unix.EINVAL {
		return errors.ErrUnsupported
	}
	return os.NewSyscallError("renameat2", err)
}
