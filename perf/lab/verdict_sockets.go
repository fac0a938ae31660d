package lab

import (
	"context"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"ringlog/internal/base/pacing"
	"ringlog/perf"
)

const (
	socketsMax = 4096
	// pausePerSocket keeps the cost of sampling many sockets under 1 % of a core.
	pausePerSocket = 500 * time.Microsecond
	// socketInterval is prime, so that the samples do not follow the period of a throttle.
	socketInterval = 47 * time.Millisecond
)

// SendQueues describes the data that a generator had written to its sockets and the brokers' kernels had not acknowledged.
// It reveals a slow link anywhere on the path, without knowing its speed.
type SendQueues struct {
	BytesPerSecond float64 `json:"bytes_per_s"`
	// WaitSeconds is the mean time of a byte in a queue, and PathSeconds the round trip of the idle path.
	WaitSeconds float64 `json:"wait_seconds"`
	PathSeconds float64 `json:"path_seconds"`
	// BacklogShare is the part of the time in which any queue held data.
	BacklogShare float64 `json:"backlog_share"`
	// ReceiverShare is the part of the sending time in which a broker's receive window was full.
	ReceiverShare float64 `json:"receiver_share"`
}

// socketState is one socket's queue and counters.
type socketState struct {
	queuedBytes, ackedBytes                   float64
	busySeconds, receiverSeconds, pathSeconds float64
}

// sockets is the open connections of a run.
type sockets struct {
	mutex sync.Mutex
	open  []syscall.RawConn
}

// track returns a dialer that remembers its connections. It does not wrap them.
func (s *sockets) track(dial perf.Dialer) perf.Dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial.DialContext(ctx, network, address)
		if err == nil {
			s.add(conn)
		}
		return conn, err
	}
}

func (s *sockets) add(conn net.Conn) {
	switch conn := conn.(type) {
	case interface{ NetConn() net.Conn }:
		s.add(conn.NetConn())
	case syscall.Conn:
		s.mutex.Lock()
		defer s.mutex.Unlock()
		if raw, err := conn.SyscallConn(); err == nil && len(s.open) < socketsMax {
			s.open = append(s.open, raw)
		}
	}
}

// read also forgets closed sockets.
func (s *sockets) read() map[syscall.RawConn]socketState {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	states := make(map[syscall.RawConn]socketState, len(s.open))
	s.open = slices.DeleteFunc(s.open, func(raw syscall.RawConn) bool {
		return raw.Control(func(fd uintptr) { states[raw] = readSocket(int(fd)) }) != nil
	})
	return states
}

// watch samples the queues until end. By Little's law, the wait is their mean length over the rate.
func (s *sockets) watch(ctx context.Context, end time.Time) SendQueues {
	var sum socketState
	var samples, backlogged float64
	start, before := time.Now(), s.read()
	for time.Now().Before(end) && pacing.Sleep(ctx, min(time.Until(end), max(socketInterval, time.Duration(len(before))*pausePerSocket))) == nil {
		states, queued := s.read(), 0.0
		for socket, now := range states {
			then := before[socket]
			queued += now.queuedBytes
			sum.ackedBytes += now.ackedBytes - then.ackedBytes
			sum.pathSeconds += now.pathSeconds * (now.ackedBytes - then.ackedBytes)
			sum.busySeconds += now.busySeconds - then.busySeconds
			sum.receiverSeconds += now.receiverSeconds - then.receiverSeconds
		}
		if queued > 0 {
			backlogged++
		}
		before, samples, sum.queuedBytes = states, samples+1, sum.queuedBytes+queued
	}
	rate := quotient(sum.ackedBytes, time.Since(start).Seconds())
	return SendQueues{rate, quotient(sum.queuedBytes, samples*rate), quotient(sum.pathSeconds, sum.ackedBytes),
		quotient(backlogged, samples), quotient(sum.receiverSeconds, sum.busySeconds)}
}
