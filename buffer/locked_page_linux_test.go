package buffer

import (
	"bytes"
	"testing"

	"golang.org/x/sys/unix"
)

// The kernel refuses to unmap locked memory, while a socket may still be sending from it.
func TestExposedPageThatCannotBeUnmappedIsNeverReused(t *testing.T) {
	if !arenaDiscards {
		t.Skip("this build has no zero-copy sends")
	}
	const pages = 3
	p := NewPool(t.Name(), pages*hugePageBytes)
	defer p.arena.close()
	sent := p.TryGet(hugePageBytes)
	inSocket, want := sent.Bytes()[:pageBytes], bytes.Repeat([]byte("sent"), pageBytes/4)
	copy(inSocket, want)
	id, _ := p.HugePage(inSocket)
	p.Expose(id)
	if err := unix.Mlock(inSocket); err != nil {
		t.Skip("cannot lock a page: ", err)
	}
	sent.Release()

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
