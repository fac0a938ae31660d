// Package volume emulates network block storage in memory: every request has a fixed latency, requests run in
// parallel, limits on bytes and operations delay them, and there is no volatile write cache.
//
// A child process serves the image as one FUSE file, which carries a loop device and a file system.
// A program that mounts volumes calls ServeIfChild first.
package volume

import (
	"errors"
	"fmt"
	"time"
)

const (
	// operationBytes is the most that counts as one operation.
	operationBytes = 256 << 10
	// burst is the credit that an idle limit saves up.
	burst = 10 * time.Millisecond
)

// Speed describes a device. Reads and writes share its limits, and 0 is unlimited.
type Speed struct {
	Latency                             time.Duration
	BytesPerSecond, OperationsPerSecond int64
	// DirtyBytes caps the device's unwritten pages, so that the page cache cannot hide the limits. It needs Linux 6.2.
	DirtyBytes int64
}

// Validate rejects negative values.
func (s Speed) Validate() error {
	if min(int64(s.Latency), s.BytesPerSecond, s.OperationsPerSecond, s.DirtyBytes) < 0 {
		return errors.New("a volume's latency and limits must not be negative")
	}
	return nil
}

func (s Speed) String() string {
	return fmt.Sprintf("%v, %d MB/s and %d operations/s", s.Latency, s.BytesPerSecond/1e6, s.OperationsPerSecond)
}

// model decides when requests complete. It keeps the time until which each limit is used up.
type model struct {
	Speed
	bytesBusy, operationsBusy time.Duration
}

// completion admits a request that arrives at now.
func (m *model) completion(now time.Duration, bytes int64) time.Duration {
	charge := func(busy time.Duration, amount, perSecond int64) time.Duration {
		if perSecond == 0 {
			return 0
		}
		return max(busy, now-burst) + time.Duration(amount)*time.Second/time.Duration(perSecond)
	}
	m.bytesBusy = charge(m.bytesBusy, bytes, m.BytesPerSecond)
	m.operationsBusy = charge(m.operationsBusy, (bytes+operationBytes-1)/operationBytes, m.OperationsPerSecond)
	return max(now, m.bytesBusy, m.operationsBusy) + m.Latency
}
