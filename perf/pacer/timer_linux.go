package pacer

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// timer is a timerfd in Go's network poller: it has no timer slack and blocks no thread.
type timer struct {
	fd          int
	file        *os.File
	expirations [8]byte
}

func (t *timer) sleep(duration time.Duration) (err error) {
	if t.file == nil {
		if t.fd, err = unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC); err != nil {
			return os.NewSyscallError("timerfd_create", err)
		}
		t.file = os.NewFile(uintptr(t.fd), "timerfd")
	}
	if err := unix.TimerfdSettime(t.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(duration))}, nil); err != nil {
		return os.NewSyscallError("timerfd_settime", err)
	}
	_, err = t.file.Read(t.expirations[:])
	return err
}

func (t *timer) close() {
	if t.file != nil {
		_ = t.file.Close()
	}
}
