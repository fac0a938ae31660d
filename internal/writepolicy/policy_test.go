package writepolicy

import (
	"testing"
	"time"

	"ringlog/engine/plan"
)

func TestDecide(t *testing.T) {
	room := Conditions{FrameBytes: plan.FrameBytesMax}
	saturated := Conditions{FrameBytes: plan.FrameBytesMax, Saturated: true, Price: 100 << 10, Credit: 20 << 10}
	overloaded := saturated
	overloaded.Overloaded = true
	for name, c := range map[string]struct {
		log        Log
		conditions Conditions
		want       State
	}{
		"fits a frame":          {Log{Pending: 400 << 10}, room, Queued},
		"exceeds a frame":       {Log{Pending: 512 << 10}, room, Writing},
		"entries in flight":     {Log{Pending: 512 << 10, InFrames: true}, room, Draining},
		"drained":               {Log{State: Draining, Pending: 100}, saturated, Writing},
		"recycled":              {Log{Pending: 64 << 10, Overwrite: true, Serial: serialMin}, room, Writing},
		"recycled, pipelined":   {Log{Pending: 64 << 10, Overwrite: true}, room, Queued},
		"slow copy":             {Log{Pending: 64 << 10, SlowCopy: true, Serial: serialMin}, room, Writing},
		"staged":                {Log{Pending: DirectMin, Relaxed: true, Staged: true}, room, Writing},
		"waits for its turn":    {Log{Pending: 4 << 20}, saturated, Queued},
		"covers the price":      {Log{State: Queued, HasTurn: true, Pending: 80 << 10}, saturated, Writing},
		"below the price":       {Log{State: Queued, HasTurn: true, Pending: 79 << 10}, saturated, Journaling},
		"write-back is due":     {Log{State: Queued, HasTurn: true, Pending: 100, Unwritten: 300 << 10}, overloaded, Writing},
		"waits for its fsync":   {Log{State: Syncing, Pending: 64 << 10}, saturated, Syncing},
		"overlaps its fsync":    {Log{State: Syncing, Pending: 1 << 20}, saturated, Requeued},
		"unsynced stays direct": {Log{State: Requeued, HasTurn: true, Pending: 100}, room, Writing},
	} {
		if got := Decide(c.log, c.conditions); got != c.want {
			t.Errorf("%s: state %d, want %d", name, got, c.want)
		}
	}
}

func TestWrongExitsFromSaturationBecomeRare(t *testing.T) {
	var d Device
	exits, saturated := 0, false
	for now := period; now < time.Hour; now += period {
		s := Sample{Appended: 10 << 20, Journaled: 10 << 20, Written: 20 << 20, Late: period}
		if saturated { // direct writes sustain the load without a queue
			s = Sample{Appended: 12 << 20, Written: 12 << 20, DirectWrites: 100}
		}
		before := saturated
		if saturated = d.Report(now, 0, s).Saturated; before && !saturated {
			exits++
		}
	}
	if exits == 0 || exits > 10 {
		t.Errorf("%d exits in an hour", exits)
	}
}

func TestShardsShareTheCapacity(t *testing.T) {
	var d Device
	var busy, light Limits
	for now := reportInterval; now < 5*time.Second; now += reportInterval {
		busy = d.Report(now, 0, Sample{Appended: 9e5, Written: 9e5, Late: reportInterval, Queued: reportInterval})
		light = d.Report(now, 1, Sample{Appended: 1e5, Written: 1e5})
	}
	if !light.Saturated || busy.Rate < 89e6 || busy.Rate > 91e6 || light.Rate > 51e6 {
		t.Errorf("of 100 MB/s, the busy shard gets %+v and the light one %+v", busy, light)
	}
}

func TestHungWriteDoesNotStopTheQueue(t *testing.T) {
	s := Shard{Limits: Limits{Saturated: true, Rate: 1e6}}
	s.TookTurn(time.Second, 0, 100, true)
	s.Submitted(1 << 30)
	if at := s.TurnAt(0); at != time.Second+queueTimeMax {
		t.Errorf("next turn at %v", at)
	}
}
