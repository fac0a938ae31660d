package engine

import (
	"slices"
	"testing"
)

// A timeout can answer any append before it is stored, and its memory is then reused.
func TestTimedAppendsLeaveTheListInAnyOrder(t *testing.T) {
	for _, order := range [][]int{{0, 1, 2}, {2, 1, 0}, {1, 2, 0}, {1, 0, 2}} {
		var list timedAppends
		var appends [4]Append
		for i := range 3 {
			list.add(&appends[i], int64(i+1))
		}
		want := []int64{1, 2, 3, 4}
		for n, i := range order {
			list.stop(&appends[i])
			list.stop(&appends[i])
			if n == 0 {
				list.add(&appends[3], 4)
			}
			var got []int64
			for a := list.head; a != nil; a = a.nextTimed {
				got = append(got, a.timedEnd)
			}
			if want = slices.DeleteFunc(want, func(end int64) bool { return end == int64(i+1) }); !slices.Equal(got, want) || appends[i].StoredAt == 0 {
				t.Fatalf("order %v, after %d: the list is %v, want %v", order, i, got, want)
			}
		}
	}
}
