package engine

import (
	"math"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine/plan"
)

// busyRig has a log that is staged with the long delay, writes directly, and has a partial block left to write.
func busyRig(t *testing.T, config LogConfig) *rig {
	r, _ := stagingRig(t, config)
	r.log.shard.stage.file.demand.now.Bytes = 1 << 30
	r.fill(9, 30_000)
	r.fill(1, 100)
	if l := r.log; !l.path.Direct() || !l.in(listDelayed) || l.completed.offset == l.next.offset {
		t.Fatalf("state %d, delayed %t, offsets %v", l.path, l.in(listDelayed), r)
	}
	return r
}

func TestDelayedWritesKeepFlushMillis(t *testing.T) {
	r := busyRig(t, LogConfig{FlushMessages: math.MaxInt64, FlushMillis: 1000})
	for range 8 { // each batch meets the fsync clock in another phase
		r.log.shard.stage.file.demand.now.Bytes = 1 << 30
		r.fill(1, 30_000)
		if r.pass(time.Second); r.log.durable != r.log.next.offset {
			t.Fatalf("a second after the last append: %v", r)
		}
	}
}

func TestRollFlushesDelayedBatches(t *testing.T) {
	r := busyRig(t, LogConfig{FlushMessages: math.MaxInt64, SegmentBytes: 280_000})
	if r.fill(1, 30_000); !r.log.segments[0].Sealed {
		t.Errorf("the first of %d segments is not sealed: %v", len(r.log.segments), r)
	}
}

func TestQuietRelaxedLogReturnsToTheJournal(t *testing.T) {
	r := busyRig(t, relaxedConfig)
	r.pass(plan.TrimAge + time.Second) // trims its first batch
	r.fill(9, 30_000)
	if r.pass(31 * time.Second); r.log.path.Direct() || r.log.shard.commit.logs.count > 0 {
		t.Errorf("it is still direct: %v", r)
	}
}

func TestGroupsDoNotAcknowledgeAheadOfANearFsync(t *testing.T) {
	for millis, want := range map[int64]int{10: 0, 1000: 1} {
		r, d := stagingRig(t, LogConfig{FlushMessages: math.MaxInt64, FlushMillis: millis})
		r.step.GroupWrites()
		if got := len(r.produceWithHungDevice(d, 1)); got != want {
			t.Errorf("flush.ms=%d: %d batches acknowledged, want %d", millis, got, want)
		}
	}
}

func TestStagedBatchesSurviveAResizeOfTheRing(t *testing.T) {
	r, d := crashRig(t, relaxedConfig, func(o *Options) { o.JournalBytes, o.Tail = 10<<20, buffer.NewPool("tail", 64<<20) })
	g := &r.log.shard.stage
	r.step.EnableStaging()
	r.fill(2, 600_000) // also preallocates
	r.fill(1, 100)
	acknowledged := r.produceWithHungDevice(d, 3)
	g.file.ringBytes = 5 << 20
	acknowledged = append(acknowledged, r.produceWithHungDevice(d, 3)...)
	if len(acknowledged) != 3 || g.ring.Bytes != 4<<20 {
		t.Fatalf("%d batches acknowledged in a ring of %d bytes, before it was empty", len(acknowledged), g.ring.Bytes)
	}
	d.ClearFaults()
	r.pass(plan.StageDelay)
	r.fill(1, 100)
	g.ring.Head, g.ring.Tail = 4<<20, 4<<20 // beyond the small ring
	last := r.produceWithHungDevice(d, 1)
	if len(last) != 1 || g.ring.Bytes != 5<<20 {
		t.Fatalf("%d batches acknowledged in a ring of %d bytes", len(last), g.ring.Bytes)
	}
	r.startAfter(d.Kill(1))
	r.open()
	if found := r.readAll(0); !sameBatch(found[len(found)-1], last[0]) {
		t.Error("the last batch is lost")
	}
}
