package system

import (
	"errors"
	"syscall"
	"testing"
)

func TestFsyncReplacesOnlyAnUnsupportedFullFsync(t *testing.T) {
	fromFsync := errors.New("result of fsync")
	for full, want := range map[error]error{
		nil: nil, syscall.EIO: syscall.EIO, syscall.ENOSPC: syscall.ENOSPC, syscall.EINTR: syscall.EINTR,
		syscall.ENOTSUP: fromFsync, syscall.ENOTTY: fromFsync, syscall.EINVAL: fromFsync,
	} {
		if got := fullFsyncOr(func() error { return full }, func() error { return fromFsync }); got != want {
			t.Errorf("after %v: got %v, want %v", full, got, want)
		}
	}
}
