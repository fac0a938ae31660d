package badblocks

import "syscall"

const (
	directFlag = syscall.O_DIRECT
	errMedium  = syscall.ENODATA // what a direct read of a bad sector returns
)
