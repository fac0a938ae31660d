package engine

import (
	"testing"
	"time"

	"ringlog/internal/base/pacing"
)

// commitTaking appends to a log, on a device that takes so long.
func (r *rig) commitTaking(l *Log, latency time.Duration, count int) {
	r.Helper()
	for range count {
		before := l.next.offset
		r.step.Append(&groupOf(1, 100, l).AppendGroup)
		for l.next.offset == before {
			if err := r.step.Turn(); err != nil {
				r.Fatal(err)
			}
		}
		r.now += latency
		r.settle()
	}
}

func TestSlowCommitsSlowTheWorkOfOtherShards(t *testing.T) {
	r, logs := shardsRig(t, 2, 2)
	busy, other := logs[0], logs[1].shard
	expect := func(when string, slowdown int64) {
		t.Helper()
		got := [...]int64{
			r.metrics().BackgroundSlowdown, max(other.engine.BackgroundPace().Slowdown, 1), max(other.cleanPlan().Slowdown, 1),
			int64(other.removalPause(removeRate) / removePause),
		}
		if got != [...]int64{slowdown, slowdown, slowdown, slowdown} || other == busy.shard {
			t.Errorf("%s: the metric, uploads, compaction and deletion have %v, want %d", when, got, slowdown)
		}
	}
	r.commitTaking(busy, 20*time.Millisecond, 10)
	expect("at first", 1)
	r.commitTaking(busy, 200*time.Millisecond, 4)
	expect("with slow commits", 16)
	if rest := other.cleanPlan().Rest(1<<20, 100*time.Microsecond); rest != 6400*time.Microsecond {
		t.Errorf("compaction rests for %v", rest)
	}
	r.pass(paceLife)
	expect("without appends", 1)
	busy.shard.relief.recentUntil = r.now + time.Hour
	r.commitTaking(busy, 200*time.Millisecond, 4)
	expect("short of space", 1)
}

func TestDeletionYieldsOnlyWhileItCanAffordTo(t *testing.T) {
	r, logs := shardsRig(t, 1, 1)
	s := logs[0].shard
	s.counters.pace.store(pacing.Pace{Slowdown: 16, AppendRate: removeRate / 2})
	if got := s.removalPause(removeRate); got != time.Second {
		t.Errorf("freeing two seconds of appends takes %v", got)
	}
	if s.relief.recentUntil = r.now + time.Hour; s.removalPause(removeRate) != removePause {
		t.Error("deletion yields although space is short")
	}
}

func TestMeterOutlivesAnAppendThatIsNeverStored(t *testing.T) {
	r, logs := shardsRig(t, 1, 2)
	r.commitTaking(logs[0], 20*time.Millisecond, 10)
	logs[1].shard.meter.appended(logs[1])
	if r.commitTaking(logs[0], 200*time.Millisecond, 10); r.metrics().BackgroundSlowdown != 16 {
		t.Errorf("slowdown %d", r.metrics().BackgroundSlowdown)
	}
}
