package engine

import (
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"
	"time"
	"weak"

	"ringlog/record"
)

// max.compaction.lag.ms holds for the first record of a segment whose last one waits for min.compaction.lag.ms, and on an
// idle log long before the next retention check.
func TestMaximumLagHolds(t *testing.T) {
	for name, seconds := range map[string]int{"busy": 12, "idle": 0} {
		t.Run(name, func(t *testing.T) {
			config := compacted()
			config.CompactionLagMinMillis, config.CompactionLagMaxMillis = 6000, 10_000
			r, _ := crashRig(t, config, func(o *Options) { o.CleanInterval = time.Second })
			r.produce(keyed(t, "key=1", "key=2"))
			for i := range 12 {
				if i < seconds {
					r.produce(keyed(t, fmt.Sprintf("other %d=1", i)))
				}
				r.pass(time.Second)
			}
			if dropped := r.metrics().CleanDropped; dropped != 1 {
				t.Errorf("%d records were dropped, want 1", dropped)
			}
		})
	}
}

func TestLongerLagStopsARunningPass(t *testing.T) {
	for name, raise := range map[string]func(*LogConfig){
		"min.compaction.lag.ms": func(c *LogConfig) { c.CompactionLagMinMillis = 3_600_000 },
		"delete.retention.ms":   func(c *LogConfig) { c.TombstoneMillis = 2 * defaultTombstoneMillis },
	} {
		t.Run(name, func(t *testing.T) {
			config := compacted()
			r, _ := crashRig(t, config, func(o *Options) { o.CleanBytesPerSecond = 4 << 10 })
			r.fillKeys(60, 3)
			cleaner := &r.step.shards[0].cleaner
			if r.pass(defaultCleanInterval + time.Second); !cleaner.running {
				t.Fatal("no pass is running")
			}
			raise(&config)
			if err := r.step.Configure(t.Context(), r.id, config); err != nil {
				t.Fatal(err)
			}
			if r.pass(time.Second); cleaner.running {
				t.Error("the pass goes on with the old setting")
			}
		})
	}
}

// A new follower copies batches that its leader has compacted, so its own pass changes none of them.
func TestCopiedTombstonesExpire(t *testing.T) {
	config := compacted()
	config.CompactionLagMaxMillis = 1000
	r, _ := crashRig(t, config, func(o *Options) { o.CleanInterval = time.Second })
	var b record.Builder
	b.Reset(record.BuilderOptions{DeleteHorizonMillis: r.millis + 10_000})
	b.Append(r.millis, []byte("key"), nil)
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	r.produce(batch)
	for _, want := range []int{1, 0} {
		r.pass(7 * time.Second)
		if _, records := r.table(); records != want {
			t.Fatalf("%d records after %v, want %d", records, r.now, want)
		}
	}
}

func TestCompactionThatFallsBehindIsReported(t *testing.T) {
	for name, test := range map[string]struct {
		storedMiB, appendKiB int // the second is per second
		hold, want           bool
	}{
		"overload":        {appendKiB: 900, want: true},
		"long first pass": {storedMiB: 20, appendKiB: 10},
		"held":            {appendKiB: 900, hold: true},
	} {
		t.Run(name, func(t *testing.T) {
			config := compacted()
			config.SegmentBytes = 1 << 20
			r, _ := crashRig(t, config, func(o *Options) { o.CleanInterval, o.CleanBytesPerSecond = time.Second, 64<<10 })
			r.log.HoldCompaction(test.hold)
			produce := func(kiB int) { r.produce(keyed(t, "key="+strings.Repeat("x", kiB<<10))) }
			for range 2 * test.storedMiB {
				produce(500)
			}
			for range 56 {
				produce(test.appendKiB)
				r.pass(time.Second)
			}
			if behind := r.metrics().CleanBehind; (behind == 1) != test.want {
				t.Fatalf("%d logs are behind", behind)
			}
			r.log.HoldCompaction(false)
			if err := r.step.SetCleanSettings(t.Context(), CleanSettings{Interval: time.Second}); err != nil {
				t.Fatal(err)
			}
			if r.pass(5 * time.Second); r.metrics().CleanBehind != 0 {
				t.Error("the log is still behind without the throttle")
			}
		})
	}
}

// Users write "for ever" as the largest number too. No segment expires then, so only merging limits their count.
func TestEndlessRetentionDoesNotLimitMerging(t *testing.T) {
	for retentionMillis, merges := range map[int64]bool{-1: true, math.MaxInt64: true, defaultTombstoneMillis: false} {
		config := compacted()
		config.Delete, config.RetentionMillis, config.RetentionBytes, config.SegmentMillis = true, retentionMillis, -1, 1000
		config.CompactionLagMaxMillis = 1000
		r, _ := crashRig(t, config, func(o *Options) { o.CleanInterval, o.RetentionInterval = time.Second, time.Second })
		for i := range 10 {
			r.produce(keyed(t, fmt.Sprintf("key %d=1", i)))
			r.pass(3 * time.Second)
		}
		if count := len(r.log.segments); (count <= 3) != merges {
			t.Errorf("retention.ms=%d leaves %d segments", retentionMillis, count)
		}
	}
}

// A queue of the log can keep pointing to a job that has waited in it.
func TestEndedPassKeepsNoMemory(t *testing.T) {
	r, _ := crashRig(t, compacted(), func(o *Options) { o.CleanBytesPerSecond = 4 << 10 })
	r.fillKeys(60, 3)
	cleaner := &r.step.shards[0].cleaner
	if r.pass(defaultCleanInterval + time.Second); !cleaner.running {
		t.Fatal("no pass is running")
	}
	job, pass := cleaner.pass.job, cleaner.pass
	for i := 0; !job.ended; i++ {
		if r.pass(time.Second); i == 1000 {
			t.Fatal("the pass does not end")
		}
	}
	state, buffer := weak.Make(pass), weak.Make(&pass.file.memory[0])
	runtime.GC()
	if state.Value() != nil || buffer.Value() != nil {
		t.Errorf("the pass is kept: %t; its buffer is kept: %t", state.Value() != nil, buffer.Value() != nil)
	}
	runtime.KeepAlive(job)
}
