package buffer

import (
	"bytes"
	"testing"

	"golang.org/x/sys/unix"
)

const (
	needsZeroCopy = "zero-copy sends need a build without the race detector"
	needsMlock    = "locking a page needs an RLIMIT_MEMLOCK of 4 KiB or CAP_IPC_LOCK"
)

// The kernel refuses to unmap locked memory, while a socket may still be sending from it.
func TestExposedPageThatCannotBeUnmappedIsNeverReused(t *testing.T) {
	t.Run("at its release", func(t *testing.T) { releaseLockedPage(t, 0) })
	t.Run("in the background", func(t *testing.T) { releaseLockedPage(t, hugePageBytes) })
}

func releaseLockedPage(t *testing.T, aheadBytes int64) {
	if !arenaDiscards {
		t.Skip(needsZeroCopy)
	}
	const pages = 4
	p := NewPool(t.Name(), pages*hugePageBytes)
	defer p.arena.close()
	sent := p.TryGet(hugePageBytes)
	inSocket, want := sent.Bytes()[:pageBytes], bytes.Repeat([]byte("sent"), pageBytes/4)
	copy(inSocket, want)
	id, _ := p.HugePage(inSocket)
	p.Expose(id)
	if unix.Mlock(inSocket) != nil {
		t.Skip(needsMlock)
	}
	exposed := make(chan *Buffer, 1)
	p.mu.warmth = warmth{aheadBytes: aheadBytes, exposed: exposed}
	sent.Release()
	close(exposed)
	p.replaceQueued(exposed)

	taken := 0
	for b := p.TryGet(hugePageBytes); b != nil; b = p.TryGet(hugePageBytes) {
		defer b.Release()
		taken++
		clear(b.Bytes()[:pageBytes])
		if _, spliceable := p.HugePage(b.Bytes()); spliceable > 0 {
			t.Error("zero-copy sends continue, and each may cost the pool another page")
		}
	}
	if !bytes.Equal(inSocket, want) {
		t.Error("the bytes that the socket refers to were overwritten")
	}
	if taken != pages-1 {
		t.Errorf("the pool gave %d pages, want the %d others", taken, pages-1)
	}
}
