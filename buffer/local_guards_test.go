package buffer

import (
	"runtime"
	"sync"
	"testing"
)

func TestWarmMissTakesBlocksBackFromLocals(t *testing.T) {
	for name, c := range map[string]struct {
		bytes     int
		own, want bool
	}{
		"own block":         {pageBytes, true, true},
		"another's surplus": {hugePageBytes / 2, false, true},
		"another's refill":  {pageBytes, false, false},
	} {
		p := newTestPool(t, hugePageBytes)
		kept(p, hugePageBytes)
		warmToLead(p)
		l := p.NewLocal(hugePageBytes)
		if l.TryGetWarm(c.bytes).Release(); !c.own {
			l = p.NewLocal(hugePageBytes)
		}
		b := l.TryGetWarm(hugePageBytes)
		if (b != nil) != c.want {
			t.Errorf("%s: got a buffer: %v", name, b != nil)
		}
		if b != nil {
			b.Release()
		}
	}
}

func TestLocalKeepsNothingFromASparingWaiter(t *testing.T) {
	p := newTestPool(t, 64<<10)
	l := p.NewLocal(64 << 10)
	first := l.TryGetWarm(1)
	var waiter sync.WaitGroup
	t.Cleanup(waiter.Wait)
	waiter.Go(func() {
		if b, err := p.GetSparing(t.Context(), 32<<10, 32<<10); err == nil {
			b.Release()
		}
	})
	waits := func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.mu.sparing.head != nil
	}
	for !waits() {
		runtime.Gosched()
	}
	l.TryGetWarm(1).Release()
	if first.Release(); waits() {
		t.Error("the caller waits although nothing is held")
	}
}

func TestLocalKeepsOnlyItsOwnSmallBlocks(t *testing.T) {
	p := newTestPool(t, 2*hugePageBytes)
	l := p.NewLocal(2 * hugePageBytes)
	if l.TryGetWarm(4*hugePageBytes) != nil {
		t.Fatal("got more than the pool")
	}
	l.TryGetWarm(1).Release()
	l.TryGetWarm(2 * hugePageBytes).Release()
	l.TryGetWarm(1).Release()
	before := p.InUseBytes()
	for range p.quarantine + 2*headerSlabCount { // reuses every header
		if p.TryGet(1).Release(); p.InUseBytes() != before {
			t.Fatalf("%d bytes in use", p.InUseBytes())
		}
	}
	if l.Close(); p.InUseBytes() != 0 || len(p.mu.locals) != 0 {
		t.Errorf("%d bytes and %d locals are left", p.InUseBytes(), len(p.mu.locals))
	}
}

func TestLocalExhaustsThePoolWithoutLeaks(t *testing.T) {
	p := newTestPool(t, 64<<10)
	l := p.NewLocal(64 << 10)
	var held []*Buffer
	for b := l.TryGetWarm(1); b != nil; b = l.TryGetWarm(1) {
		if free := l.free.newest[0]; free != nil && references(free.state.Load()) != 0 {
			t.Error("a free block has a reference")
		}
		held = append(held, b)
	}
	if len(held) != 64<<10/pageBytes {
		t.Errorf("got %d pages", len(held))
	}
	for _, b := range held {
		b.Release()
	}
}

func TestWarmersTakeDifferentEmptiedPages(t *testing.T) {
	p := newPool(t.Name(), 2*hugePageBytes, false)
	p.free(p.TryGet(2*hugePageBytes), true, 0)
	first, _ := p.takeToWarmLocked()
	if second, found := p.takeToWarmLocked(); !found || second == first {
		t.Errorf("pages %d and %d, found: %v", first, second, found)
	}
}

func TestParallelWarmersLeaveHeldMemoryAlone(t *testing.T) {
	const workers, blocks, size = 4, 8, 256 << 10
	p := newTestPool(t, 16*hugePageBytes)
	stop := make(chan struct{})
	var warmers, owners sync.WaitGroup
	warmers.Go(func() { p.KeepWarmParallel(stop, 2*hugePageBytes, workers) })
	for p.warmFreeBytes() == 0 {
		runtime.Gosched()
	}
	for id := range byte(workers) {
		owners.Go(func() {
			l := p.NewLocal(hugePageBytes)
			defer l.Close()
			var held []*Buffer
			for ; len(held) < blocks; runtime.Gosched() {
				if b := l.TryGetWarm(size); b != nil {
					b.Bytes()[0] = id + 1
					held = append(held, b)
				}
			}
			p.Trim()
			for _, b := range held {
				if b.Bytes()[0] != id+1 {
					t.Error("a held block was overwritten")
				}
				b.Release()
			}
		})
	}
	owners.Wait()
	close(stop)
	warmers.Wait()
	whole := p.TryGet(16 * hugePageBytes)
	if whole == nil || p.mu.warming != 0 {
		t.Fatalf("memory is missing; %d pages count as being warmed", p.mu.warming)
	}
	whole.Release()
}

func TestLocalDoesNotOvertakeAWaiter(t *testing.T) {
	p := newPool(t.Name(), 64<<10, false)
	p.mu.waiters.push(new(waiter))
	if p.NewLocal(64<<10).TryGetWarm(1) != nil {
		t.Error("got a buffer")
	}
}

func TestWarmersExcludeCloseAndTrim(t *testing.T) {
	p := newTestPool(t, hugePageBytes)
	excluded := false
	p.mu.refused = true
	p.Notify(func() {
		if excluded = !p.trimming.TryLock(); !excluded {
			p.trimming.Unlock()
		}
	})
	if p.warm(); !excluded {
		t.Error("the arena could be unmapped during warming")
	}
}
