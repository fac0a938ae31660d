package volume

import (
	"slices"
	"testing"
	"time"
)

func TestResponsesAreQueuedByDueTime(t *testing.T) {
	var s server
	for id, due := range []time.Duration{3, 1, 3, 2} {
		s.enqueue(response{id: uint64(id), due: due})
	}
	var order []uint64
	for _, r := range s.pending {
		order = append(order, r.id)
	}
	if want := []uint64{1, 3, 0, 2}; !slices.Equal(order, want) {
		t.Errorf("the order is %v, want %v", order, want)
	}
}
