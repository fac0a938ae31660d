package wallclock

import "golang.org/x/sys/unix"

// kernelSynchronized is false from boot, and from each step of the clock, until a time service reports otherwise.
func kernelSynchronized() bool {
	var clock unix.Timex // without modes, the call changes nothing
	_, err := unix.Adjtimex(&clock)
	return err == nil && clock.Status&unix.STA_UNSYNC == 0
}
