package goheap

import (
	"slices"
	"testing"
)

func TestSlicePoolKeepsElementsAndClearsWhatItRecycles(t *testing.T) {
	pool := SlicePool[*int]{Clear: true}
	var got, want []*int
	var used [][]*int
	for i := range 1000 {
		got, want = pool.Append(got, new(i)), append(want, nil)
		want[i] = got[i]
		used = append(used, got)
	}
	if !slices.Equal(got, want) || cap(got) != 1024 {
		t.Fatalf("got other elements, or capacity %d", cap(got))
	}
	pool.Recycle(got)
	for _, old := range used {
		if slices.ContainsFunc(old, func(p *int) bool { return p != nil }) {
			t.Fatalf("a recycled slice of capacity %d keeps a pointer", cap(old))
		}
	}
}
