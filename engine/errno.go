package engine

import "syscall"

const (
	errNoSpaceOnDevice = syscall.ENOSPC
	errNotSupported    = syscall.EOPNOTSUPP
	errProcessFiles    = syscall.EMFILE
	errSystemFiles     = syscall.ENFILE
)
