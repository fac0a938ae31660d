package buffer

import (
	"context"
	"errors"
	"testing"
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
