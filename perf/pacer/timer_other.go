//go:build !linux

package pacer

import "time"

// timer uses Go's timers: unlike epoll, kqueue takes timeouts in nanoseconds.
type timer struct{}

func (timer) sleep(duration time.Duration) error {
	time.Sleep(duration)
	return nil
}

func (timer) close() {}
