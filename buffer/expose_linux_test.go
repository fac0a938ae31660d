package buffer

import (
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

func TestReplacedPagesAreRefilledInTheBackground(t *testing.T) {
	if !arenaDiscards {
		t.Skip(needsZeroCopy)
	}
	p := NewPool(t.Name(), 8*hugePageBytes)
	p.poison = nil
	stop, stopped := make(chan struct{}), make(chan struct{})
	var held []*Buffer
	for range 8 {
		b := p.TryGet(hugePageBytes)
		id, _ := p.HugePage(b.Bytes())
		p.Expose(id)
		held = append(held, b)
	}
	go func() {
		defer close(stopped)
		p.KeepWarm(stop, hugePageBytes)
	}()
	for _, b := range held {
		b.Release()
	}
	// The last page may wait for the next release.
	for deadline, tick := time.Now().Add(time.Minute), time.Tick(time.Millisecond); residentChunks(t, p, 8) < 7; <-tick {
		if time.Now().After(deadline) {
			t.Errorf("%d of 8 pages are resident", residentChunks(t, p, 8))
			break
		}
	}
	close(stop)
	<-stopped
	for range 8 {
		b := p.TryGet(hugePageBytes)
		if b == nil {
			t.Fatal("refilling lost memory")
		}
		defer b.Release()
	}
	if p.hasEmptied() {
		t.Error("a page in use is still waiting for a refill")
	}
}

func residentChunks(t *testing.T, p *Pool, chunks int) (count int) {
	for chunk := range chunks {
		var resident byte
		_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&p.arena.bytes[chunk*hugePageBytes])), 1, uintptr(unsafe.Pointer(&resident)))
		if errno != 0 {
			t.Fatal(errno)
		}
		count += int(resident & 1)
	}
	return count
}
