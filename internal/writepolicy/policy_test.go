package writepolicy

import (
	"testing"
	"time"

	"ringlog/engine/plan"
)

// device feeds a Load with writes of one size that complete at a fixed interval.
type device struct {
	Load
	clock time.Duration
}

// run returns for how long the device counted as saturated. Groups multiply the bytes of a completion by gain.
func (d *device) run(length, interval time.Duration, bytes, queued int64, gain float64) (saturated time.Duration) {
	for end := d.clock + length; d.clock < end; {
		n := bytes
		if d.Saturated() {
			saturated, n = saturated+interval, int64(float64(n)*gain)
		}
		d.clock += interval
		d.Appended(n)
		d.Waited(d.clock, queued, interval)
		d.Completed(n, 1)
	}
	return saturated
}

func TestSaturation(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		interval      time.Duration
		bytes, queued int64
		gain          float64
		want          time.Duration // of four minutes
	}{
		"one client of a slow disk": {interval: 50 * ms, bytes: 4096, queued: 4096},
		"large writes":              {interval: ms, bytes: 1 << 20, queued: 64 << 20},
		"short queue":               {interval: ms / 20, bytes: 16 << 10, queued: 1 << 20},
		"quota":                     {interval: 100 * ms, bytes: 8 << 20, queued: 8 << 20, gain: 1, want: 4*time.Minute - 600*ms},
		"groups help":               {interval: ms, bytes: 16 << 10, queued: 1 << 20, gain: 2, want: 4*time.Minute - 600*ms},
		"groups do not help":        {interval: ms, bytes: 16 << 10, queued: 1 << 20, gain: 1, want: 3 * time.Second},
	} {
		if got := new(device).run(4*time.Minute, c.interval, c.bytes, c.queued, c.gain); got != c.want {
			t.Errorf("%s: saturated for %v, want %v", name, got, c.want)
		}
	}
}

func TestOneStallStartsNoGroupsAndLightLoadEndsThem(t *testing.T) {
	var d device
	light := func() time.Duration { return d.run(10*time.Second, time.Millisecond, 4096, 4096, 1) }
	if d.run(time.Second, time.Second, 1<<20, 1<<20, 1); light() != 0 {
		t.Error("one stall started groups")
	}
	d.run(time.Second, 100*time.Millisecond, 1<<20, 1<<20, 1)
	if got := light(); got != leaveWindows*window {
		t.Errorf("groups ended after %v", got)
	}
	d.run(time.Second, 100*time.Millisecond, 1<<20, 1<<20, 1)
	if d.Waited(d.clock+time.Minute, 0, 0); d.Saturated() {
		t.Error("groups outlast an idle minute")
	}
}

func TestAGroupNeverWaitsWithoutBound(t *testing.T) {
	var d device
	d.run(time.Minute, time.Second, 1<<20, 64<<20, 1)
	for blocked, want := range map[bool]time.Duration{false: holdMax, true: BlockedMax} {
		if at := d.StartAt(Group{Logs: 1, Bytes: 1, Since: d.clock, AppendedAt: d.clock, Blocked: blocked}); at-d.clock != want {
			t.Errorf("blocked %t: starts after %v, want %v", blocked, at-d.clock, want)
		}
	}
}

func TestSplitBalancesBytesAndOperations(t *testing.T) {
	for _, c := range []struct {
		member      Member
		least, most int // direct, of 100
	}{
		{Member{Bytes: 1000, Operations: 5}, 0, 0},
		{Member{Bytes: 1000, Operations: 5, Backlog: 300_000}, 1, 1},
		{Member{Bytes: 1000, Operations: 5, Direct: true}, 100, 100},
		{Member{Bytes: 100_000, Operations: 5}, 60, 70},
		{Member{Bytes: 100_000, Operations: 2}, 100, 100},
	} {
		members, direct := make([]Member, 100), 0
		for i := range members {
			members[i] = c.member
		}
		Split(members, 256<<20)
		for _, m := range members {
			if m.Direct {
				direct++
			}
		}
		if direct < c.least || direct > c.most {
			t.Errorf("%+v: %d are direct", c.member, direct)
		}
	}
}

func TestPipelinedSmallBatchesStayInTheJournal(t *testing.T) {
	for _, c := range []struct {
		batches, unanswered int64
		direct              bool
	}{{4, 80 << 10, false}, {1, 80 << 10, true}, {4, 1 << 20, true}} {
		p := Pending{Route: plan.Route{Bytes: 64 << 10, Unanswered: c.unanswered, FrameBytes: plan.FrameBytesMax}, Batches: c.batches}
		if p.Direct() != c.direct {
			t.Errorf("%+v: direct is %t", p, p.Direct())
		}
	}
}
