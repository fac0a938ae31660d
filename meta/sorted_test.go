package meta

import (
	"cmp"
	"slices"
	"testing"
)

func TestSmallChangesOfLongListsCompareLittle(t *testing.T) {
	var before []*int
	for i := range 10_000 {
		before = append(before, new(2*i))
	}
	comparisons := 0
	compare := func(a, b *int) int { comparisons++; return cmp.Compare(*a, *b) }
	after := withAll(before, []*int{new(30_001), new(-1), new(777)}, compare)
	var added []int
	merge(before, after, compare, func(_, now *int) { added = append(added, *now) })
	if comparisons > 100 || !slices.Equal(added, []int{-1, 777, 30_001}) {
		t.Errorf("%d comparisons found %d changes", comparisons, len(added))
	}
	if len(after) != len(before)+3 || !slices.IsSortedFunc(after, compare) {
		t.Error("the list is incomplete or unsorted")
	}
}
