package engine

import (
	"context"
	"testing"
	"time"
)

// On a device that needs time, a pass leaves most of it to those who append, goes on all the same, and has all of it when nobody
// does.
func TestCompactionSparesThoseWhoAppend(t *testing.T) {
	pass := func(appends bool) time.Duration {
		var passed, tick time.Duration
		r, _ := crashRig(t, compacted(), func(o *Options) {
			clock := o.Monotonic
			o.Monotonic = func() time.Duration { passed += tick; return clock() + passed }
		})
		r.fillKeys(200, 7)
		r.pass(defaultCleanInterval - time.Second) // a journal is trimmed meanwhile, so that the segments are sealed and the device is free
		r.now += time.Second
		tick = 20 * time.Microsecond
		for turns := 0; r.metrics().Cleans == 0; turns++ {
			if turns == 100_000 {
				t.Fatalf("appends %t: the pass does not end", appends)
			}
			if s := r.step.shards[0]; appends {
				s.appendedAt = s.now // and none is made: what else it would cost is not asked here
			}
			if err := r.step.Turn(); err != nil {
				t.Fatal(err)
			}
		}
		return r.metrics().CleanTime
	}
	alone, beside := pass(false), pass(true)
	if beside < 2*alone || beside > 10*alone {
		t.Errorf("a pass takes %v alone and %v beside appends", alone, beside)
	}
}

// Who decides about the pace knows how fast compacted logs fill, soon after that has changed.
func TestCompactionKnowsHowFastLogsFill(t *testing.T) {
	r, _ := crashRig(t, compacted(), nil)
	s := r.step.shards[0]
	want := int64(0)
	for range 3 {
		before := r.log.next.total
		r.fillKeys(100, 7)
		want = (r.log.next.total - before) / int64(defaultCleanInterval/time.Second)
		r.pass(defaultCleanInterval)
	}
	if got := s.cleanPlan().FillRate; got < want*9/10 || got > want*11/10 {
		t.Errorf("%d bytes a second, want %d", got, want)
	}
	r.pass(10 * defaultCleanInterval)
	if got := s.cleanPlan().FillRate; got > want/500 {
		t.Errorf("%d bytes a second when nobody has appended for ten looks", got)
	}
}

// What a topic has when it becomes compacted did not come in just now, and hurries nobody.
func TestCompactionOfAnOldTopicIsNotHurried(t *testing.T) {
	config := compacted()
	config.Compact = false
	r, _ := crashRig(t, config, nil)
	r.fillKeys(200, 7)
	if err := r.step.Configure(context.Background(), r.id, compacted()); err != nil {
		t.Fatal(err)
	}
	r.pass(2 * defaultCleanInterval)
	if got := r.step.shards[0].cleanPlan().FillRate; got != 0 || r.metrics().Cleans == 0 {
		t.Errorf("%d bytes a second, %d passes", got, r.metrics().Cleans)
	}
}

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
