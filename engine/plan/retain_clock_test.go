package plan

import (
	"testing"
	"time"
)

func TestStampsOfAWrongClock(t *testing.T) {
	const day, now = 86_400_000, 1000 * 86_400_000
	for name, c := range map[string]struct {
		appended, timestamp, following int64
		want                           int
	}{
		"correct":                       {now - 8*day, now - 8*day, now, 1},
		"behind":                        {now - 8*day, now - day, now, 0},
		"behind, and long ago":          {now - 16*day, now - 8*day, now, 1},
		"ahead, with old records":       {now + day, now - 30*day, now - day, 0},
		"ahead, and followed long ago":  {now + day, now + day, now - 8*day, 1},
		"ahead, and followed by no one": {now + day, now - 30*day, 0, 0},
	} {
		segments := []Retained{{NextOffset: 1, AppendedMillis: c.appended, MaxTimestamp: c.timestamp}}
		CorrectFutureAppends(segments, c.following, now)
		r := Retain{NowMillis: now, RetentionMillis: 7 * day, RetentionBytes: -1, HighWatermark: 1, Delete: true}
		if got := r.Count(segments); got != c.want {
			t.Errorf("%s: %d segments go, want %d", name, got, c.want)
		}
	}
	for timestamp, want := range map[int64]time.Duration{now - 9*day: 192 * time.Hour, -1: 192 * time.Hour, now - day: 24 * time.Hour, now + day: 0} {
		if got := CopiedAge(192*time.Hour, timestamp, now); got != want {
			t.Errorf("a batch from %d ms ago gets the age %v, want %v", now-timestamp, got, want)
		}
	}
}

func TestPausedRetentionDeletesOnlyBySizeAndStart(t *testing.T) {
	segments := []Retained{{Bytes: 1, NextOffset: 1}, {Bytes: 1, NextOffset: 2}, {Bytes: 1, NextOffset: 3}}
	for _, byRecord := range []bool{false, true} {
		r := Retain{NowMillis: 100, RetentionMillis: 1, RetentionBytes: 1, LogBytes: 3, Start: 1, HighWatermark: 3, Delete: true, ByRecord: byRecord, Paused: true}
		if got := r.Count(segments); got != 2 || r.RecordsExpired(0) {
			t.Errorf("by record %t: %d segments go, want 2", byRecord, got)
		}
	}
}
