package uring

import (
	"ringlog/engine/disk"
	"ringlog/engine/disk/internal/system"
)

// Blocking implements disk.BlockingRunner.
func (d *Disk) Blocking(file disk.File) func(*disk.Operation) {
	target, ok := d.files.Get(file)
	if !ok {
		return nil
	}
	return func(op *disk.Operation) {
		if op.Done, op.Err = system.WriteOrFlush(target.fd, target.buffered, op); op.Err != nil {
			op.Fail(target.path, system.Cause(op.Err))
		}
	}
}
