package stripe

import (
	"slices"
	"sync"
	"testing"
)

func TestCounterSumsAllStripes(t *testing.T) {
	var c Counter
	var adding sync.WaitGroup
	for i := range Count {
		c.parts.At(i).Add(1)
		adding.Go(func() { c.Add(2) })
	}
	adding.Wait()
	if got := c.Load(); got != 3*Count {
		t.Errorf("sum is %d, want %d", got, 3*Count)
	}
}

func TestOneProcessorCanTakeEverySlotOnce(t *testing.T) {
	slots := make(Slots, 3)
	var taken []int
	for range 4 {
		if slot, ok := slots.TryAcquire(); ok {
			taken = append(taken, slot)
		}
	}
	if slices.Sort(taken); !slices.Equal(taken, []int{0, 1, 2}) {
		t.Fatalf("took %v", taken)
	}
	slots.Release(2)
	if slot, ok := slots.TryAcquire(); !ok || slot != 2 {
		t.Errorf("took slot %d (%v), want the released one", slot, ok)
	}
}

func TestGaugeLimitIsExact(t *testing.T) {
	const limit = 4 * Count
	for _, stripes := range []int{1, 3, Count} {
		g := NewGauge(limit)
		for i := range limit + 1 {
			if (Part{g, g.parts.At(i % stripes)}).Add(1); g.Exceeded() != (i == limit) {
				t.Fatalf("%d stripes: Exceeded is %v at %d", stripes, g.Exceeded(), i+1)
			}
		}
		for part := range g.parts.All {
			Part{g, part}.Add(-part.Load())
		}
		if g.crowded.Load() != 0 {
			t.Errorf("%d stripes: crowded when empty", stripes)
		}
	}
}
