package buffer

import (
	"math/rand/v2"
	"sync"
	"testing"
)

// Each visit to the allocator changes the bytes in use.
func TestLocalRarelyVisitsThePool(t *testing.T) {
	const rounds, window = 4000, 200
	p := newTestPool(t, 16<<20)
	l := p.NewLocal(2 << 20)
	defer l.Close()
	random := rand.New(rand.NewPCG(1, 1))
	var held []*Buffer
	visits := 0
	for i := range rounds + window {
		before := p.InUseBytes()
		if i < rounds {
			held = append(held, l.TryGetWarm(pageBytes<<random.IntN(4)))
		}
		if i >= window {
			held[i-window].Release()
		}
		if p.InUseBytes() != before {
			visits++
		}
	}
	if visits > rounds/50 || p.InUseBytes() > 2<<20 {
		t.Errorf("%d visits, and %d bytes are kept", visits, p.InUseBytes())
	}
}

func TestIdleLocalYieldsItsBlocks(t *testing.T) {
	p := newTestPool(t, 64<<10)
	l := p.NewLocal(64 << 10)
	defer l.Close()
	if l.TryGetWarm(1).Release(); p.InUseBytes() != pageBytes {
		t.Fatalf("it keeps %d bytes", p.InUseBytes())
	}
	whole := p.TryGet(64 << 10)
	if whole == nil {
		t.Fatal("a free block made a request fail")
	}
	whole.Release()
}

func TestLocalKeepsNothingFromARejectedCaller(t *testing.T) {
	p := newTestPool(t, 64<<10)
	l := p.NewLocal(64 << 10)
	defer l.Close()
	notified := false
	p.Notify(func() { notified = true })
	first := l.TryGetWarm(1)
	if p.TryGet(64<<10) != nil {
		t.Fatal("the whole pool was handed out")
	}
	second := l.TryGetWarm(1)
	first.Release()
	second.Release()
	if !notified || p.InUseBytes() != 0 {
		t.Errorf("notified: %v; %d bytes in use", notified, p.InUseBytes())
	}
}

func TestReleaseAfterLocalClose(t *testing.T) {
	p := newTestPool(t, 64<<10)
	l := p.NewLocal(64 << 10)
	first, second := l.TryGetWarm(1), l.TryGetWarm(1)
	first.Release()
	l.Close()
	if second.Release(); p.InUseBytes() != 0 {
		t.Errorf("%d bytes in use", p.InUseBytes())
	}
}

func TestNoTwoOwnersShareMemoryOfLocals(t *testing.T) {
	p := newTestPool(t, 128<<10)
	var owners sync.WaitGroup
	for id := range byte(4) {
		owners.Go(func() {
			l := p.NewLocal(64 << 10)
			defer l.Close()
			random := rand.New(rand.NewPCG(1, uint64(id)))
			for range 500 {
				size := pageBytes << random.IntN(6)
				b := l.TryGetWarm(size)
				if b == nil {
					b, _ = p.Get(t.Context(), size)
				}
				b.Bytes()[0] = id
				owners.Go(func() {
					if b.Bytes()[0] != id {
						t.Error("another owner wrote to the block")
					}
					b.Release()
				})
			}
		})
	}
	owners.Wait()
}
