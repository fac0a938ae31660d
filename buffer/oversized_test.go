package buffer

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

func TestOneOversizedBufferAtATime(t *testing.T) {
	const size = 3<<20 + 1
	p, notified := NewPool("small", 1<<20), 0
	p.Notify(func() { notified++ })
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for round := range 2 {
		b := p.TryGetOversized(size)
		b.Bytes()[size-1] = 1
		if _, err := p.GetOversized(ended, size); !errors.Is(err, context.Canceled) || p.TryGetOversized(size) != nil {
			t.Fatalf("a second buffer was handed out: %v", err)
		}
		weak := b.Weak()
		if b.Release(); notified != round+1 || weak.Retain() != nil || p.InUseBytes() != 0 {
			t.Fatalf("after release: %d notifications, %d bytes in use", notified, p.InUseBytes())
		}
	}
}

func TestOversizedBufferIsNotMappedBeforeThePreviousOneIsUnmapped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, next := NewPool("small", 1<<20), make(chan *Buffer, 1)
		p.oversized.unmapping.Add(1) // a slow munmap
		go func() { next <- p.TryGetOversized(3 << 20) }()
		if synctest.Wait(); len(next) > 0 {
			t.Error("two oversized buffers are mapped at once")
		}
		p.oversized.unmapping.Done()
		(<-next).Release()
	})
}
