// Package volume emulates network block storage in memory: every request has a latency, requests run in
// parallel, and limits on bytes and operations delay them. A Volume, for benchmarks, has no volatile write cache.
// A Device with Power may have one, and loses and tears writes when its power is cut.
//
// A child process serves the image as one FUSE file, which carries a loop device and a file system.
// A program that uses the package calls ServeIfChild first.
package volume

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"
)

const (
	// operationBytes is the most that counts as one operation.
	operationBytes = 256 << 10
	defaultBurst   = 10 * time.Millisecond
	// jitterMax already puts the p99 at a hundred times the median.
	jitterMax = 2
)

// Speed describes a device. Reads and writes share its limits, and 0 is unlimited.
type Speed struct {
	Latency                             time.Duration
	BytesPerSecond, OperationsPerSecond int64
	// DirtyBytes caps the device's unwritten pages, so that the page cache cannot hide the limits. It needs Linux 6.2.
	DirtyBytes int64
	// Jitter multiplies each request's latency by exp(Jitter*x), where x is standard normal. Latency is then the median.
	Jitter float64
	// TransferBytesPerSecond adds a delay in proportion to a request's size. Requests do not share it.
	TransferBytesPerSecond int64
	// Burst is how much idle time the shared limits can make up for later. 0 means 10 ms.
	Burst time.Duration
}

// The volumes of the published benchmarks. Their jitter puts the p99 of a small request at twice its median.
var (
	Fast = Speed{Latency: time.Millisecond, BytesPerSecond: 250e6, OperationsPerSecond: 16000,
		Jitter: 0.3, TransferBytesPerSecond: 500e6, Burst: 100 * time.Millisecond}
	Limited = Speed{Latency: time.Millisecond, BytesPerSecond: 125e6, OperationsPerSecond: 3000, DirtyBytes: 200e6,
		Jitter: 0.3, TransferBytesPerSecond: 500e6, Burst: 100 * time.Millisecond}
)

// Validate rejects negative values and excessive jitter.
func (s Speed) Validate() error {
	if min(int64(s.Latency), s.BytesPerSecond, s.OperationsPerSecond, s.DirtyBytes, s.TransferBytesPerSecond, int64(s.Burst)) < 0 {
		return errors.New("a volume's latency and limits must not be negative")
	}
	if !(s.Jitter >= 0 && s.Jitter <= jitterMax) { // also rejects NaN
		return fmt.Errorf("a volume's jitter must be between 0 and %d", jitterMax)
	}
	return nil
}

func (s Speed) String() string {
	text := fmt.Sprintf("%v, %d MB/s and %d operations/s", s.Latency, s.BytesPerSecond/1e6, s.OperationsPerSecond)
	if s.Jitter != 0 {
		text += fmt.Sprintf(", jitter %g", s.Jitter)
	}
	if s.TransferBytesPerSecond != 0 {
		text += fmt.Sprintf(", transfers at %d MB/s", s.TransferBytesPerSecond/1e6)
	}
	if s.Burst != 0 {
		text += fmt.Sprintf(", bursts of %v", s.Burst)
	}
	return text
}

// model decides when requests complete. It keeps the time until which each limit is used up.
type model struct {
	Speed
	bytesBusy, operationsBusy time.Duration
	// random is never seeded, so every volume draws the same sequence.
	random rand.PCG
}

// completion admits a request that arrives at now.
func (m *model) completion(now time.Duration, bytes int64) time.Duration {
	charge := func(busy time.Duration, amount, perSecond int64) time.Duration {
		if perSecond == 0 {
			return 0
		}
		return max(busy, now-cmp.Or(m.Burst, defaultBurst)) + time.Duration(amount)*time.Second/time.Duration(perSecond)
	}
	m.bytesBusy = charge(m.bytesBusy, bytes, m.BytesPerSecond)
	m.operationsBusy = charge(m.operationsBusy, (bytes+operationBytes-1)/operationBytes, m.OperationsPerSecond)
	return max(now, m.bytesBusy, m.operationsBusy) + m.serviceTime(bytes)
}

// serviceTime is how long a request takes once the limits have admitted it.
func (m *model) serviceTime(bytes int64) time.Duration {
	delay := m.Latency
	if m.Jitter != 0 {
		delay = time.Duration(float64(delay) * math.Exp(m.Jitter*rand.New(&m.random).NormFloat64()))
	}
	if m.TransferBytesPerSecond != 0 {
		delay += time.Duration(bytes) * time.Second / time.Duration(m.TransferBytesPerSecond)
	}
	return delay
}
