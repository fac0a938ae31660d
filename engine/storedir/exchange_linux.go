package storedir

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// exchange swaps two entries of dir atomically. The error matches errors.ErrUnsupported if the file system cannot,
// or a sandbox forbids the call.
func exchange(dir *os.File, one, two string) error {
	for {
		switch err := unix.Renameat2(int(dir.Fd()), one, int(dir.Fd()), two, unix.RENAME_EXCHANGE); err {
		case unix.EINTR:
		case unix.EINVAL, unix.EPERM, unix.EACCES:
			return errors.ErrUnsupported
		default:
			return os.NewSyscallError("renameat2", err)
		}
	}
}
