//go:build !linux || race

package buffer

import (
	"fmt"
	"syscall"
)

// arenaDiscards says whether discard works.
const arenaDiscards = false

// arena is the memory behind a pool: bytes that start on a huge page. This
// one is a piece of the Go heap, because the race detector does not look at
// memory mapped by hand.
type arena struct {
	bytes []byte
}

func newArena(size int) arena {
	return arena{bytes: AlignToHugePage(make([]byte, size+hugePageBytes), size)}
}

// addressSpaceBytes is what processors of 64 bits leave a process.
const addressSpaceBytes = 1 << 47

// ProbeAddressSpace says whether pools of so many bytes together may be had. What a limit refuses is not known before.
func ProbeAddressSpace(size int64) error {
	if size > addressSpaceBytes {
		return fmt.Errorf("buffer: cannot reserve %d bytes of address space: %w", size, syscall.ENOMEM)
	}
	return nil
}

// discard reports false: the Go heap has no way to give back a part of an
// object.
func (arena) discard([]byte) bool { return false }

// touch does nothing: the runtime zeroed the object when it was made.
func (arena) touch([]byte) {}

func (arena) close() error { return nil }
