package system

import (
	"slices"
	"syscall"
)

// fullFsyncUnsupported has the errors with which the file systems of macOS, such as SMB and WebDAV, reject F_FULLFSYNC.
var fullFsyncUnsupported = []error{syscall.ENOTSUP, syscall.ENOTTY, syscall.EINVAL}

// fullFsyncOr calls fsync only if full is unsupported. After an I/O error, fsync could report success for lost data.
func fullFsyncOr(full, fsync func() error) error {
	if err := full(); !slices.Contains(fullFsyncUnsupported, err) {
		return err
	}
	return fsync()
}
