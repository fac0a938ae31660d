package buffer

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
)

func newCachingPool(t *testing.T, limitBytes int64) *Pool {
	before := runtime.GOMAXPROCS(1) // one stripe
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
	p := newTestPool(t, limitBytes)
	p.EnableCaches()
	return p
}

func cachedBytes(p *Pool) int64 { return p.inUseBytes.Load() - p.InUseBytes() }

func TestCachedBlocksAreBoundedAndNotInUse(t *testing.T) {
	p := newCachingPool(t, 4<<20)
	var held []*Buffer
	for range 2 * cachedBlocksMax {
		held = append(held, p.TryGet(1))
	}
	for _, b := range held {
		b.Release()
	}
	b := p.TryGet(1)
	if p.InUseBytes() != pageBytes || cachedBytes(p) != (cachedBlocksMax-1)*pageBytes {
		t.Errorf("%d bytes in use and %d cached", p.InUseBytes(), cachedBytes(p))
	}
	b.Release()
	if p.Trim(); cachedBytes(p) != 0 {
		t.Error("Trim left cached blocks")
	}
}

func TestCachedBlockIsCheckedAfterRelease(t *testing.T) {
	p := newCachingPool(t, 64<<10)
	old := p.TryGet(1)
	weak := old.Weak()
	old.Release()
	defer p.TryGet(1).Release()
	if weak.Retain() != nil {
		t.Error("a weak reference reached the next owner's buffer")
	}
	mustPanic(t, "released buffer", func() { old.Bytes() })
}

func TestCachesYieldToAnyRequestThatFits(t *testing.T) {
	for name, get := range map[string]func(*Pool) *Buffer{
		"whole pool":    func(p *Pool) *Buffer { return p.TryGet(64 << 10) },
		"exact reserve": func(p *Pool) *Buffer { return p.TryGetSparing(8<<10, 56<<10) },
		"fragmented": func(p *Pool) *Buffer {
			var pages [16]*Buffer
			for i := range pages {
				pages[i] = p.TryGet(1)
			}
			for i := range pages { // the last four are cached, one in each quarter
				pages[i%4*4+i/4].Release()
				if i == 10 {
					p.closeCaches()
				}
			}
			return p.TryGet(16 << 10)
		},
	} {
		p := newCachingPool(t, 64<<10)
		p.TryGet(1).Release()
		if b := get(p); b == nil {
			t.Errorf("%s: rejected with %d bytes cached", name, cachedBytes(p))
		} else {
			b.Release()
		}
	}
}

func TestCachesKeepTheReserve(t *testing.T) {
	for _, heldBytes := range []int{16 << 10, 32 << 10} {
		p := newCachingPool(t, 64<<10)
		p.TryGet(1).Release()
		defer p.TryGet(heldBytes).Release()
		if p.TryGetSparing(1, int64(64<<10-heldBytes)) != nil {
			t.Errorf("with %d bytes held, a cached block was taken out of the reserve", heldBytes)
		}
	}
}

func TestNothingIsCachedWhileACallerWaits(t *testing.T) {
	for name, wait := range map[string]func(*Pool) (*Buffer, error){
		"Get":        func(p *Pool) (*Buffer, error) { return p.Get(context.Background(), 64<<10) },
		"GetSparing": func(p *Pool) (*Buffer, error) { return p.GetSparing(context.Background(), 1, 60<<10) },
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newCachingPool(t, 64<<10)
			first, second := p.TryGet(1), p.TryGet(1)
			p.TryGet(1).Release()
			served := make(chan *Buffer)
			go func() {
				b, _ := wait(p)
				served <- b
			}()
			synctest.Wait()
			if first.Release(); p.TryGetSparing(1, 0) != nil {
				t.Errorf("%s was overtaken", name)
			}
			second.Release()
			(<-served).Release()
			if p.TryGet(1).Release(); cachedBytes(p) == 0 {
				t.Errorf("the caches stay closed after %s", name)
			}
		})
	}
}
