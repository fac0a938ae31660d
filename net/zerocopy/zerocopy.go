// Package zerocopy sends cached bytes to TCP sockets with vmsplice and splice instead of copying them.
//
// The kernel then refers to the cache's pages until the peer has taken the bytes. Two rules follow:
//
//   - A page that was sent is never reused. The pool replaces it with a new one.
//   - One queued byte keeps a whole huge page alive, outside of the memory budget. Each page therefore counts as pinned
//     until the socket queues show that its bytes have left. At the limit, data in other pages is copied.
//
// Short runs, other memory, and sockets whose queues cannot be inspected are copied too.
//
// This package is implementation, and can change in any release.
package zerocopy

import (
	"net"
	"net/netip"

	"ringlog/internal/base/stripe"
)

const (
	// pageBytes is the size of a huge page.
	pageBytes = 2 << 20
	// runBytesMin is the shortest run of cached bytes that is worth the additional system calls and a new page.
	// Four consumers that fetch 64 KiB at a time cost about 6 % more CPU with splicing than with copying.
	runBytesMin = 128 << 10
)

// Splicer holds what all connections share. It is safe for concurrent use.
type Splicer struct {
	memory Memory
	pins   *pins
	kernel *kernel

	limited stripe.Counter
}

// New returns a Splicer that lets sockets pin up to pinnedBytesMax of memory, or the reason why the system cannot splice.
func New(memory Memory, pinnedBytesMax int64) (*Splicer, error) {
	k, err := openKernel()
	if err != nil {
		return nil, err
	}
	return &Splicer{memory: memory, kernel: k, pins: newPins(int(pinnedBytesMax/pageBytes), k.queued)}, nil
}

// Close releases the descriptors. No Sender may be in use.
func (s *Splicer) Close() {
	s.pins.scanning.Lock()
	defer s.pins.scanning.Unlock()
	s.kernel.close()
}

// PinnedBytes is the size of the pages that sockets may still refer to.
func (s *Splicer) PinnedBytes() int64 {
	s.pins.reclaim()
	return int64(s.pins.count()) * pageBytes
}

// LimitedBytes counts the bytes that were copied because the limit of pinned memory was reached or no pipe was available.
func (s *Splicer) LimitedBytes() int64 { return s.limited.Load() }

// endpoints identify a TCP socket.
type endpoints struct{ local, remote netip.AddrPort }

func endpointOf(address net.Addr) netip.AddrPort {
	tcp, _ := address.(*net.TCPAddr)
	at := tcp.AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
}
