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
			int64(other.removalPause(removeRate) / removePause), max(logs[1].BackgroundPace().Slowdown, 1),
		}
		if got != [...]int64{slowdown, slowdown, slowdown, slowdown, slowdown} || other == busy.shard {
			t.Errorf("%s: the metric, the console, compaction, deletion and uploads have %v, want %d", when, got, slowdown)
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

func TestOnlyConsumersYieldToSlowCommits(t *testing.T) {
	for name, consumer := range map[string]bool{"consumer": true, "follower": false} {
		r, _ := behind(t, 100, 60_000)
		r.pass(2 * paceLife)
		s := r.log.shard
		s.counters.pace.store(pacing.Pace{Slowdown: 16})
		pace := &s.reads.cold.pace
		paced := func() bool { // any paced read moves readyAt
			defer func() { pace.readyAt = 0 }()
			return pace.readyAt != 0
		}
		for offset := int64(0); r.step.Metrics().AheadBytes == 0; {
			direct := false
			read := &Read{BytesMax: 1 << 20, BytesMin: 1, Parts: []ReadPart{{Log: r.log, Offset: offset, BytesMax: 1 << 20}}}
			if !consumer {
				read.Parts[0].Bound = BoundNext
			}
			read.Done = func(*Read) { direct = paced() }
			r.step.Read(read)
			r.settle()
			batches := copyBatches(r, &read.Parts[0])
			offset = batches[len(batches)-1].LastOffset() + 1
			if read.Release(); direct != consumer {
				t.Errorf("%s: read paced: %t", name, direct)
			}
		}
		if ahead := paced(); ahead != consumer {
			t.Errorf("%s: read-ahead paced: %t", name, ahead)
		}
	}
}

func TestTruncatedAppendIsNotASlowCommit(t *testing.T) {
	r, logs := shardsRig(t, 1, 1)
	l := logs[0]
	l.shard.meter.appended(l)
	if err := l.holdAppends(0, func() error { return nil }); err != nil || l.shard.meter.log != nil {
		r.Errorf("still timed: %t, %v", l.shard.meter.log != nil, err)
	}
}
