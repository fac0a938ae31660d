package salvage

import (
	"errors"
	"slices"
	"testing"
)

func TestRecordsThatCanWaitEvictNothing(t *testing.T) {
	r := newRig(t)
	first, second := r.newLog(1, "111"), r.newLog(2, "111")
	r.limits.Bytes = 2*int64(len(slices.Concat(first.batches...))) - 1
	request := Request{Reason: ReasonSuperseded, Accepted: true, CanWait: true}
	for range 2 { // a repeat needs no further room
		_, err := first.try(request)
		r.check(err)
	}
	if _, err := second.try(request); !errors.Is(err, errNoRoom) {
		t.Fatalf("above the limit: %v", err)
	}
	r.limits.Bytes++
	_, err := second.try(request)
	r.check(err)
	r.equal("stored entries", len(r.evictable()), 2)
}
