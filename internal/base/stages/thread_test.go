package stages

import (
	"slices"
	"testing"
	"time"
)

const ms = time.Millisecond

func TestThreadExplainsDelays(t *testing.T) {
	for name, c := range map[string]struct {
		woke, slept time.Duration
		waited      bool
		usage       Usage
		unknown     bool
		want        []Span
	}{
		"a short run":        {woke: 9 * ms, slept: 9*ms + ms/10, usage: Usage{RunQueue: 3 * ms}},
		"a late wake-up":     {woke: 9 * ms, slept: 9*ms + ms/10, waited: true, usage: Usage{RunQueue: 3 * ms}, want: []Span{{6 * ms, 9 * ms, CPU}}},
		"work":               {woke: 2 * ms, slept: 9 * ms, usage: Usage{CPU: 7 * ms}, want: []Span{{2 * ms, 9 * ms, ShardBusy}}},
		"page faults":        {woke: 2 * ms, slept: 9 * ms, usage: Usage{CPU: 7 * ms, System: 6 * ms, Faults: 3}, want: []Span{{2 * ms, 9 * ms, ShardBlocked}}},
		"no kernel counters": {woke: 2 * ms, slept: 9 * ms, unknown: true, want: []Span{{2 * ms, 9 * ms, ShardBusy}}},
		"a mixed run": {woke: 2 * ms, slept: 9 * ms, usage: Usage{CPU: ms, RunQueue: 2 * ms},
			want: []Span{{2 * ms, 4 * ms, CPU}, {4 * ms, 8 * ms, ShardBlocked}, {8 * ms, 9 * ms, ShardBusy}}},
	} {
		var usage Usage
		thread := NewThread("", 0, func() (Usage, bool) { return usage, !c.unknown })
		thread.Sleep(0, true)
		usage = c.usage
		if thread.Wake(c.woke); c.waited {
			thread.Waited(0)
		}
		thread.Sleep(c.slept, false)
		var got Spans
		if thread.Between(&got, 0, time.Hour); !slices.Equal(got.Delays, c.want) || !slices.Equal(got.Submits, []Span{{0, c.woke, ShardBlocked}}) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestFastRunsRarelyReadTheKernelsCounters(t *testing.T) {
	reads, now := 0, time.Duration(0)
	thread := NewThread("", now, func() (Usage, bool) { reads++; return Usage{}, true })
	const runs = 16_000
	for range runs {
		thread.Sleep(now+ms/20, true)
		now += 5 * ms
		thread.Wake(now)
		thread.Waited(now - ms/2)
	}
	if reads > runs/refreshRuns+1 || len(thread.submits.spans) > timelineSpans {
		t.Errorf("%d reads in %d runs, and %d spans", reads, runs, len(thread.submits.spans))
	}
	var got Spans
	if thread.Between(&got, now-7*ms, now); len(got.Submits) != 2 || got.Submits[1].To != now {
		t.Errorf("the latest spans are %v", got.Submits)
	}
}

func TestRoutineDelaysShareTheirReadings(t *testing.T) {
	var usage Usage
	reads, now := 0, time.Duration(0)
	thread := NewThread("", now, func() (Usage, bool) { reads++; return usage, true })
	run := func(length, cpu, runQueue time.Duration) (delays [Causes]time.Duration) {
		thread.Wake(now)
		now, usage.CPU, usage.RunQueue = now+length, usage.CPU+cpu, usage.RunQueue+runQueue
		thread.Sleep(now, false)
		var spans Spans
		thread.Between(&spans, 0, now)
		for _, span := range spans.Delays {
			delays[span.Cause] += span.To - span.From
		}
		return delays
	}
	const runs = 600
	var before [Causes]time.Duration
	for range runs {
		before = run(4*ms, ms, 2*ms)
	}
	if limit := int(now/refreshTime) + sampleBurst + 2; reads > limit {
		t.Errorf("%d reads in %v, want at most %d", reads, now, limit)
	}
	for cause, each := range map[Cause]time.Duration{ShardBusy: ms, CPU: 2 * ms, ShardBlocked: ms} {
		if got := before[cause]; got > runs*each+ms || got < (runs-5)*each {
			t.Errorf("cause %d has %v, want %v", cause, got, runs*each)
		}
	}
	if got := run(50*ms, 0, 0)[ShardBlocked] - before[ShardBlocked]; got < 50*ms {
		t.Errorf("a long stall has added %v", got)
	}
}

func TestWaitsBehindShortRunsNeedNoCounters(t *testing.T) {
	reads := 0
	thread := NewThread("", 0, func() (Usage, bool) { reads++; return Usage{}, true })
	for now := ms / 2; now <= 5*ms; now += ms / 2 {
		thread.Waited(0)
		thread.Sleep(now, false)
		thread.Wake(now)
	}
	var got Spans
	if thread.Between(&got, 0, time.Hour); reads > 1 || len(got.Delays) == 0 || got.Delays[len(got.Delays)-1].To != 5*ms {
		t.Errorf("%d reads, and the spans %v", reads, got.Delays)
	}
}

func TestActivityFindsOverlappingWork(t *testing.T) {
	var a Activity
	for i := range time.Duration(100) {
		a.Begin(Deletion, (10+10*i)*ms)
		a.End(Deletion, (12+10*i)*ms)
	}
	a.Begin(Upload, 995*ms)
	for period, want := range map[[2]time.Duration]WorkSet{{901, 902}: 1 << Deletion, {903, 909}: 0, {993, 999}: 1 << Upload, {991, 996}: 1<<Deletion | 1<<Upload} {
		if got := a.Between(period[0]*ms, period[1]*ms); got != want {
			t.Errorf("from %d to %d ms: %b, want %b", period[0], period[1], got, want)
		}
	}
}

func TestAFloodOfSlowRequestsIsCountedAndKeepsTheSlowest(t *testing.T) {
	var r Recorder
	r.SetThreshold(time.Hour)
	for i := range 3 * slowMax {
		s := r.Begin()
		if s.Arrival.Quota = time.Duration(i%3) * time.Hour; i == 2*slowMax {
			s.Arrival.Quota, s.Topic = 9*time.Hour, "slowest"
		}
		s.Finish()
	}
	slow := r.TakeSlow(Slow{})
	if slow.Count != 2*slowMax || len(slow.Kept) != slowMax || slow.Kept[slowMax-1].Topic != "slowest" || r.TakeSlow(slow).Count != 0 {
		t.Errorf("%d requests, of which %d are kept", slow.Count, len(slow.Kept))
	}
}

func TestThreadSaysWhetherItHostedALoop(t *testing.T) {
	thread := NewThread("", 0, func() (Usage, bool) { return Usage{}, false })
	thread.Host(10)
	thread.Sleep(20, false)
	thread.Wake(30)
	thread.Sleep(40, false)
	var spans Spans
	for _, from := range []time.Duration{15, 25} {
		if thread.Between(&spans, from, 50); spans.Hosted != (from < 20) {
			t.Errorf("from %d: Hosted is %v", from, spans.Hosted)
		}
	}
}
