package zerocopy

import (
	"testing"

	"ringlog/buffer"
)

func TestPoolsReplaceOnlyTheExposedPage(t *testing.T) {
	pools := Pools{buffer.NewPool("a", pageBytes), buffer.NewPool("b", pageBytes)}
	use := func(pool int, expose bool) uint64 {
		b := pools[pool].TryGet(pageBytes)
		defer b.Release()
		id, bytes := pools.HugePage(b.Bytes())
		if _, own := pools[pool].HugePage(b.Bytes()); own == 0 {
			t.Skip(needsMappedPools)
		} else if bytes != own {
			t.Fatalf("got %d bytes, want %d", bytes, own)
		}
		if expose {
			pools.Expose(id)
		}
		return id
	}
	a, b := use(0, false), use(1, true)
	if nextA, nextB := use(0, false), use(1, false); a == b || nextA != a || nextB == b {
		t.Errorf("page ids went from %x and %x to %x and %x", a, b, nextA, nextB)
	}
}

const needsMappedPools = "needs Linux and a build without the race detector"
