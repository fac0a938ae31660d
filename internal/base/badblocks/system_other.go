//go:build !linux

package badblocks

import "syscall"

const (
	directFlag = 0
	errMedium  = syscall.EIO
)
