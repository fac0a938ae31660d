//go:build linux && !race

package buffer

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// arenaDiscards says whether discard works.
const arenaDiscards = true

// arena is the memory behind a pool: bytes that start on a huge page.
type arena struct {
	bytes  []byte
	mapped []byte
}

// newArena reserves address space only. MAP_NORESERVE: the budget of the pool
// is the bound, and a system must not refuse to start a broker for memory that
// it may never touch.
func newArena(size int) arena {
	mapped, err := reserve(size + hugePageBytes)
	if err != nil {
		// Whoever can still do without asks ProbeAddressSpace first. A broker
		// cannot run on without its memory.
		panic(fmt.Sprintf("buffer: cannot reserve %d bytes of address space: %v", size, err))
	}
	bytes := AlignToHugePage(mapped, size)
	if size >= hugePageBytes {
		// Advice only: a kernel without transparent huge pages refuses it
		// and the pool works on small pages.
		_ = unix.Madvise(bytes, unix.MADV_HUGEPAGE)
	}
	return arena{bytes: bytes, mapped: mapped}
}

func reserve(size int) ([]byte, error) {
	return unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
}

// ProbeAddressSpace says whether pools of so many bytes together can be had. Address space is refused by a limit set on the
// process (RLIMIT_AS), by a strict overcommit policy, which heeds no MAP_NORESERVE, and when it is more than there is.
func ProbeAddressSpace(size int64) error {
	mapped, err := reserve(int(size))
	if err != nil {
		return fmt.Errorf("buffer: cannot reserve %d bytes of address space: %w", size, err)
	}
	return unix.Munmap(mapped)
}

// discard gives the pages of b, a piece of the arena, back to the system. They
// read as zero when touched again. It reports whether they did go back.
func (a arena) discard(b []byte) bool {
	return unix.Madvise(b, unix.MADV_DONTNEED) == nil
}

// touch makes the pages of b, a free piece of the arena, resident. Kernels
// before 5.14 refuse the advice; then each page is written to: the memory is
// free, so its content is nobody's.
func (a arena) touch(b []byte) {
	if unix.Madvise(b, unix.MADV_POPULATE_WRITE) == nil {
		return
	}
	for i := 0; i < len(b); i += pageBytes {
		b[i] = 0
	}
}

func (a arena) close() error { return unix.Munmap(a.mapped) }
