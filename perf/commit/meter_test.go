package commit

import (
	"testing"
	"time"
)

func TestWarmUpStaysWithinTheSpaceForFiles(t *testing.T) {
	m, now := newMeter(&Options{WarmUp: time.Hour, Duration: time.Hour}, 100), time.Unix(1, 0)
	m.bytesMax = 1000
	m.begin(now, func() counters { return counters{} })
	for !m.over() {
		now = now.Add(time.Second)
		m.answered(now, now, 1)
	}
	var r Report
	if m.fill(&r); r.TotalAppends != 10 || r.Appends != 5 || len(r.Notes) != 2 {
		t.Errorf("%d of %d appends were counted, notes %q", r.Appends, r.TotalAppends, r.Notes)
	}
}
