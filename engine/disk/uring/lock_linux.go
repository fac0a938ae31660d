package uring

import (
	"unsafe"

	"golang.org/x/sys/unix"

	"ringlog/internal/base/iolock"
)

// lockRoot locks the root for as long as the ring has requests, even after the process has died. See package iolock.
func (d *Disk) lockRoot() error {
	if err := iolock.Hold(d.rootFD); err != nil {
		return err
	}
	file := int32(d.rootFD)
	if _, _, errno := unix.Syscall6(unix.SYS_IO_URING_REGISTER, uintptr(d.ring.Descriptor()), registerFiles, uintptr(unsafe.Pointer(&file)), 1, 0, 0); errno != 0 {
		return errno
	}
	return nil
}

// unlockRoot spares a successor or an unmount the wait for the kernel, which frees a closed ring in the background.
// REQUIRES: no operation is in flight.
func (d *Disk) unlockRoot() error {
	// A failure costs only that wait.
	_, _, _ = unix.Syscall6(unix.SYS_IO_URING_REGISTER, uintptr(d.ring.Descriptor()), unregisterFiles, 0, 0, 0, 0)
	return iolock.Release(d.rootFD)
}
