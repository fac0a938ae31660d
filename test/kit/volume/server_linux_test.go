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

func TestCutFreezesTheServerUntilItIsThawed(t *testing.T) {
	s := server{began: time.Now(), medium: newMedium(make([]byte, chunkBytes), Power{})}
	s.execute(command{Action: stall}, 0)
	s.write(response{id: 1}, 0, block('a'))
	s.write(response{id: 2}, blockBytes, block('b'))
	if last := s.pending[1]; last.id != 1 || last.due < holdMax {
		t.Errorf("the last response is %d, due after %v, want the stalled one", last.id, last.due)
	}
	s.execute(command{Action: cut}, time.Hour)
	if s.completeDue(); len(s.pending) != 2 {
		t.Error("a request has completed after the cut")
	}
	if r := s.execute(command{Action: thaw}, time.Hour+holdMax); r.Failure == "" {
		t.Error("a freeze that has expired was not reported")
	}
	if r := s.execute(command{Action: thaw}, time.Hour); r.Failure != "" || s.frozenUntil != 0 || s.pending[1].due != 0 {
		t.Errorf("requests stay held after the thaw: %+v", r)
	}
}
