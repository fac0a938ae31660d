//go:build unix

package logqueue

import (
	"os"

	"golang.org/x/sys/unix"
)

func discardStandardError() {
	if null, err := unix.Open(os.DevNull, unix.O_WRONLY, 0); err == nil {
		_ = unix.Dup2(null, unix.Stderr)
	} else {
		_ = unix.Close(unix.Stderr)
	}
}
