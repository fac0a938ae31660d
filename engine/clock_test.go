package engine

import (
	"testing"
	"time"
)

// pausable returns a rig whose expiry is paused while *paused is set.
func pausable(t *testing.T, config LogConfig, paused *bool) *rig {
	r, _ := crashRig(t, config, func(o *Options) {
		now := o.NowMillis
		o.Clock = func() (int64, bool) { return now(), !*paused }
	})
	return r
}

func TestPausedExpiryKeepsSegmentsAndTellsFollowersNoAge(t *testing.T) {
	paused := true
	r := pausable(t, LogConfig{SegmentBytes: 32 << 10, FileDeleteMillis: 1, Delete: true, RetentionMillis: 60_000}, &paused)
	all := r.fill(100, 1000)
	r.pass(20 * time.Minute)
	r.expect(all, r.readAll(r.log.Frontiers().Start))

	stored := &segmentFile{log: r.log, appendedAt: r.log.shard.now} // from the last run
	stored.AppendedMillis, stored.MaxTimestamp = r.millis-time.Hour.Milliseconds(), -1
	if age := stored.age(); age != 0 {
		t.Errorf("followers are told the age %v", age)
	}
	paused = false
	r.pass(time.Second)
	if f := r.log.Frontiers(); f.Start != f.Next {
		t.Errorf("the log still has [%d, %d)", f.Start, f.Next)
	}
}

func TestPausedExpiryCompactsButKeepsTombstones(t *testing.T) {
	config, paused := compacted(), true
	config.TombstoneMillis = 60_000
	r := pausable(t, config, &paused)
	r.produce(keyed(t, "gone=1"))
	r.produce(keyed(t, "gone"))
	compactAndExpect := func(step string, wantHorizons int) {
		r.fillKeys(30, 3)
		r.pass(2 * defaultCleanInterval)
		horizons := 0
		for _, batch := range r.readAll(0) {
			if _, has := batch.DeleteHorizon(); has {
				horizons++
			}
		}
		if _, records := r.table(); horizons != wantHorizons || records > 25 {
			t.Fatalf("%s: %d tombstones with a delete horizon, want %d; %d records", step, horizons, wantHorizons, records)
		}
	}
	compactAndExpect("paused", 0)
	paused = false
	compactAndExpect("resumed", 1)
	paused = true
	r.pass(5 * time.Minute)
	compactAndExpect("paused past the horizon", 1)
	paused = false
	compactAndExpect("resumed past the horizon", 0)
}
