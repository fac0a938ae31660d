package engine

import "syscall"

const (
	errNoSpaceOnDevice = syscall.ENOSPC
	errNotSupported    = syscall.EOPNOTSUPP
	errReadOnly        = syscall.EROFS
	errProcessFiles    = syscall.EMFILE
	errSystemFiles     = syscall.ENFILE
)
