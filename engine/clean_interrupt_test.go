package engine

import (
	"testing"
	"time"
)

func TestInterruptedFirstPassMarksTheLogAsCompacted(t *testing.T) {
	r, d := crashRig(t, compacted(), func(o *Options) { o.CleanBytesPerSecond = 4 << 10 })
	for range 10 {
		r.fillKeys(8, 4)
	}
	want := r.fillKeys(100, 100)
	for i := 0; i < 1000 && r.metrics().SegmentsCleaned == 0; i++ {
		r.pass(time.Second / 4)
	}
	if r.again(d, 5); r.status().Cleaned != 1 {
		t.Fatalf("the cleaned offset is %d after the first swap and a restart", r.status().Cleaned)
	}
	r.pass(5 * time.Minute)
	if got, records := r.table(); records != len(want) || len(got) != len(want) {
		t.Errorf("the next pass left %d records of %d keys, want %d", records, len(got), len(want))
	}
}
