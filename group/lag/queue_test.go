package lag

import (
	"testing"
	"time"
)

func TestQueueThatPassesAWaitingRecordIsNotStuck(t *testing.T) {
	var h History
	began := time.Unix(1e9, 0)
	for second := range int64(120) {
		h.Add(&Observation{At: began.Add(time.Duration(second) * time.Second), Committed: 7, Finished: 100 * second, End: 8 + 100*second})
	}
	if s := h.Standing(Place{}); s.Records() != 1 || s.Stuck || s.NeverDrains || s.Consumed == nil || *s.Consumed != 100 {
		t.Errorf("%+v", s)
	}
}
