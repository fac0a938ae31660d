package uring

import (
	"syscall"

	"ringlog/engine/disk"
)

// queued is an operation that has no slot yet.
type queued struct {
	op     *disk.Operation
	target *openFile // set if the file is another Disk's
}

// SubmitFor implements disk.Proxy.
func (d *Disk) SubmitFor(other disk.Disk, op *disk.Operation) {
	owner, ok := other.(*Disk)
	if !ok || op.Kind == disk.Open || op.Kind == disk.Close {
		d.submit(queued{op: op}, syscall.EINVAL)
		return
	}
	owner.filesMu.Lock()
	target, open := owner.files.Get(op.File)
	owner.filesMu.Unlock()
	switch {
	case !op.Kind.UsesFile():
		d.Submit(op)
	case open:
		d.submit(queued{op, target}, nil)
	default:
		d.submit(queued{op: op}, syscall.EBADF)
	}
}
