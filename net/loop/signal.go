//go:build linux || darwin || freebsd

package loop

import (
	"encoding/binary"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// signal is a connection's entry in its loop's signalList.
type signal struct {
	list   *signalList
	target interface{ signalledNow() } // called by the loop, possibly after the connection has left it
	listed atomic.Bool                 // on the list, or on its way there
	next   *signal
}

// Signal implements stream.Descriptor.
func (s *signal) Signal() {
	if !s.listed.Swap(true) {
		s.list.push(s)
	}
}

// signalList holds the connections that other goroutines have asked a loop to serve. A burst costs one wake-up.
type signalList struct {
	newest atomic.Pointer[signal]
	// answering says that the bell has rung or that the loop is at the list, so a push need not ring.
	// Whoever sets it rings; the loop clears it and checks the list once more.
	answering atomic.Bool
	bell      *bell
}

func (l *signalList) push(s *signal) {
	for {
		s.next = l.newest.Load()
		if l.newest.CompareAndSwap(s.next, s) { // the loop may take s from here on
			break
		}
	}
	if !l.answering.Load() && !l.answering.Swap(true) {
		l.bell.ring()
	}
}

// answersMax is how often a loop goes through its list before it polls its sockets again.
const answersMax = 8

// answer serves the listed connections, and those that are added meanwhile. REQUIRES: called by the loop, with
// answering set.
func (l *signalList) answer() {
	for range answersMax {
		if l.newest.Load() == nil {
			l.answering.Store(false)
			// A push just before this did not ring.
			if l.newest.Load() == nil || l.answering.Swap(true) {
				return
			}
		}
		for s := l.newest.Swap(nil); s != nil; {
			next := s.next
			s.next = nil
			s.listed.Store(false) // first, so that no later signal is lost
			s.target.signalledNow()
			s = next
		}
	}
	l.bell.ring()
}

// bell wakes a loop through a non-blocking descriptor that the loop watches.
type bell struct {
	mu         sync.RWMutex
	descriptor int // -1 after close, when the number may have been reused
}

// one is what a ring writes. An eventfd adds it to its counter, which therefore never overflows.
var one = binary.NativeEndian.AppendUint64(nil, 1)

// ring wakes the loop. Any goroutine calls it, also after close.
func (b *bell) ring() {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.descriptor >= 0 {
		_, _ = unix.Write(b.descriptor, one) // EAGAIN means that a wake-up is pending
	}
}

func (b *bell) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	_ = unix.Close(b.descriptor)
	b.descriptor = -1
}
