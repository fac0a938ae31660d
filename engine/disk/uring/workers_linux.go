package uring

import (
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"

	"ringlog/internal/base/affinity"
)

// Descriptor returns the ring's file descriptor.
func (r *ring) Descriptor() int { return r.fd }

// PinWorkers implements disk.WorkerPinner.
func (d *Disk) PinWorkers(cpus []int) error {
	ring, ok := d.ring.(interface{ Descriptor() int })
	if !ok {
		return fmt.Errorf("cannot pin the workers of %s: %w", d.info.Name, errors.ErrUnsupported)
	}
	set := affinity.NewSet(cpus...)
	mask := set.Mask()
	_, _, errno := unix.Syscall6(unix.SYS_IO_URING_REGISTER, uintptr(ring.Descriptor()), registerWorkerCPUs, uintptr(unsafe.Pointer(&mask[0])), uintptr(8*len(mask)), 0, 0)
	if errno != 0 {
		return fmt.Errorf("cannot pin io_uring workers to CPU %s: %w", set, errno)
	}
	return nil
}
