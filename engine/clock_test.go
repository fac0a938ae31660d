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

func TestPausedExpiryDeletesByUptimeIfAllowed(t *testing.T) {
	r, _ := crashRig(t, LogConfig{SegmentBytes: 32 << 10, FileDeleteMillis: 1, Delete: true, RetentionMillis: 600_000}, func(o *Options) {
		now := o.NowMillis
		o.Clock, o.PauseScope = func() (int64, bool) { return now(), false }, func() PauseScope { return PauseWallClock }
	})
	all := r.fill(100, 1000)
	r.millis += 24 * time.Hour.Milliseconds()
	r.pass(9 * time.Minute)
	r.expect(all, r.readAll(r.log.Frontiers().Start))
	r.pass(11 * time.Minute)
	if f := r.log.Frontiers(); f.Start != f.Next {
		t.Errorf("the log still has [%d, %d)", f.Start, f.Next)
	}
}

func TestPausedRetentionKeepsSegmentsBeyondTheSizeLimit(t *testing.T) {
	scope := PauseRetention
	r, _ := crashRig(t, LogConfig{SegmentBytes: 32 << 10, FileDeleteMillis: 1, Delete: true, RetentionMillis: -1, RetentionBytes: 1}, func(o *Options) {
		now := o.NowMillis
		o.Clock, o.PauseScope = func() (int64, bool) { return now(), false }, func() PauseScope { return scope }
	})
	all := r.fill(100, 1000)
	r.pass(6 * time.Minute)
	r.expect(all, r.readAll(r.log.Frontiers().Start))
	scope = PauseAge
	if r.pass(6 * time.Minute); r.log.Frontiers().Start == 0 {
		t.Error("nothing is deleted by size")
	}
}

// The clock was corrected while the broker was stopped, and no later run lasts as long as the retention.
func TestFutureStampsExpireAcrossRestarts(t *testing.T) {
	const year = 365 * 24 * 3_600_000
	r, d := crashRig(t, LogConfig{SegmentBytes: 32 << 10, FileDeleteMillis: 1, Delete: true, RetentionMillis: 1_200_000, SegmentMillis: 60_000}, nil)
	r.millis += year
	all := r.fill(100, 1000)
	r.pass(6 * time.Minute) // the empty active segment is from the future too
	r.millis -= year
	for run := range 5 {
		d = r.again(d, 3)
		if r.pass(6 * time.Minute); run < 3 {
			r.expect(all, r.readAll(r.log.Frontiers().Start))
		}
	}
	if f := r.log.Frontiers(); f.Start != f.Next {
		t.Errorf("the log still has [%d, %d)", f.Start, f.Next)
	}
}

func TestPausedRetentionCompactsNothing(t *testing.T) {
	scope := PauseRetention
	r, _ := crashRig(t, compacted(), func(o *Options) {
		now := o.NowMillis
		o.Clock, o.PauseScope = func() (int64, bool) { return now(), false }, func() PauseScope { return scope }
	})
	r.fillKeys(30, 3)
	_, all := r.table()
	for _, want := range []bool{false, true} {
		r.pass(2 * defaultCleanInterval)
		if _, records := r.table(); (records < all) != want {
			t.Errorf("scope %d: %d of %d records are left", scope, records, all)
		}
		scope = PauseAge
	}
}

func TestCompactionStopsBeforeThePauseBegins(t *testing.T) {
	var scope PauseScope
	r, _ := crashRig(t, compacted(), func(o *Options) { o.PauseScope = func() PauseScope { return scope } })
	scope = PauseRetention
	r.fillKeys(30, 3)
	_, all := r.table()
	for _, scope = range []PauseScope{PauseRetention, PauseCompaction, PauseAge} {
		r.pass(2 * defaultCleanInterval)
		if _, records := r.table(); (records < all) != (scope == PauseAge) {
			t.Errorf("scope %d: %d of %d records are left", scope, records, all)
		}
	}
}
