package main

import (
	"testing"
	"time"
)

func TestTransferCountsOnlyBytesThatHaveLeft(t *testing.T) {
	type check struct{ wrote, unread, read int }
	for name, checks := range map[string][]check{
		"alone":             {{100, 100, 0}, {0, 60, 40}, {50, 70, 80}, {0, 0, 150}},
		"behind a writer":   {{100, 300, 0}, {0, 150, 0}, {0, 50, 50}, {0, 0, 100}},
		"ahead of a writer": {{100, 100, 0}, {0, 400, 0}, {0, 330, 70}, {0, 300, 100}},
	} {
		var tr transfer
		for i, c := range checks {
			if tr.observe(c.wrote, c.unread); tr.read != c.read {
				t.Errorf("%s, check %d: %d bytes read, want %d", name, i, tr.read, c.read)
			}
		}
	}
}

func TestWindowFollowsTheReader(t *testing.T) {
	for _, c := range []struct {
		window, records int
		full            bool
		took            time.Duration
		want            int
	}{
		{1, 1, true, time.Millisecond, 2},
		{20_000, 10_000, true, time.Millisecond, 40_000},
		{20_000, 10_000, true, 400 * time.Millisecond, 25_000},
		{64, 3, false, time.Millisecond, 64},
		{64, 64, true, 800 * time.Millisecond, 64},
		{1000, 1000, true, 10 * time.Second, 100},
		{1, 1, true, time.Minute, 1},
		{windowRecordsMax, windowRecordsMax, true, 0, windowRecordsMax},
	} {
		if got := nextWindow(c.window, c.records, c.full, c.took); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestReaderIsFastAfterEnoughQuickRecords(t *testing.T) {
	type check struct {
		records int
		took    time.Duration
		fast    bool
	}
	for name, checks := range map[string][]check{
		"fast":       {{19, 0, false}, {1, time.Millisecond, true}, {1, time.Hour, true}},
		"slow":       {{20, 4 * time.Second, false}, {1000, 200 * time.Second, false}},
		"slow start": {{1, time.Second, false}, {19, 0, false}, {80, 0, true}},
	} {
		var pace readerPace
		for i, c := range checks {
			if pace.observe(c.records, c.took); pace.fast != c.fast {
				t.Errorf("%s, check %d: fast is %t", name, i, pace.fast)
			}
		}
	}
}
