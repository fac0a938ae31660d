package uring

import (
	"errors"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Linux counts a wait in io_uring_enter as iowait while the ring has any request, and the waker's read is always there.
// An idle broker would look like a saturated disk in top and in its cgroup's I/O pressure. So a Disk without operations
// waits with IORING_ENTER_NO_IOWAIT (Linux 6.15).
//
// Without that flag it waits in ppoll, on the descriptors that the ring waits for. That costs a second system call for each
// wake-up, so it starts only after idleAfter without an event, and ends after idleWakeUps events without such a pause.
const (
	idleAfter   = 10 * time.Millisecond
	idleWakeUps = 16
)

// idleState chooses between ppoll and the ring.
type idleState struct {
	quiet     time.Duration // slept since the last event, up to idleAfter
	pollsLeft int
}

// record accounts for one sleep, which ended with a timeout or an event.
func (s *idleState) record(slept time.Duration, timedOut bool) {
	if s.quiet += slept; s.quiet >= idleAfter {
		s.quiet, s.pollsLeft = idleAfter, idleWakeUps
	}
	if !timedOut {
		s.quiet, s.pollsLeft = 0, max(0, s.pollsLeft-1)
	}
}

// enterIdle replaces Ring.Enter(true, 1, timeout) while no operation is in flight.
func (d *Disk) enterIdle(timeout time.Duration) error {
	if r, ok := d.ring.(*ring); ok && r.features&featureNoIOWait != 0 {
		return r.enter(true, 1, timeout, enterNoIOWait)
	}
	if d.idle.pollsLeft > 0 {
		return d.poll(d.ring.Descriptor(), timeout)
	}
	limit := idleAfter
	if timeout >= 0 {
		limit = min(limit, timeout)
	}
	err := d.ring.Enter(true, 1, limit)
	if !errors.Is(err, syscall.ETIME) {
		d.idle.record(0, false)
		return err
	}
	d.idle.record(limit, true)
	if limit != timeout {
		return nil // Wait sleeps again
	}
	return err
}

// poll sleeps in ppoll and then lets the ring complete what is ready. The ring's descriptor alone is not enough: with
// DEFER_TASKRUN it signals nothing until the owner enters. Without that flag, the ring may empty the eventfd before ppoll sees it.
func (d *Disk) poll(ringFD int, timeout time.Duration) error {
	readable := func(fd int) unix.PollFd { return unix.PollFd{Fd: int32(fd), Events: unix.POLLIN} }
	d.polled = append(d.polled[:0], readable(ringFD), readable(d.waker.bell.fd))
	for _, w := range d.watches {
		if w.started {
			d.polled = append(d.polled, readable(w.descriptor))
		}
	}
	var limit *unix.Timespec
	if timeout >= 0 {
		spec := unix.NsecToTimespec(timeout.Nanoseconds())
		limit = &spec
	}
	start := time.Now()
	ready, err := unix.Ppoll(d.polled, limit, nil)
	timedOut := err == nil && ready == 0 // a failure counts as an event, so repeated failures lead back to the ring
	d.idle.record(time.Since(start), timedOut)
	if timedOut {
		return syscall.ETIME
	}
	return d.ring.Enter(true, 0, 0)
}
