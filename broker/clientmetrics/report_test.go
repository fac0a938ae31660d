package clientmetrics

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/meta"
)

// The client pushes to broker 1 and produces to broker 2.
func TestVerdicts(t *testing.T) {
	const now, ms = 10 * time.Minute, time.Millisecond
	for name, c := range map[string]struct {
		batch, queue, request float64
		took, earlier         time.Duration
		more                  int
		sample                Sample
		incomplete            bool
		want                  Place
	}{
		"fast":                    {queue: 5, request: 3, took: ms, want: Nowhere},
		"batching is unknown":     {batch: -1, request: 3, took: ms, want: NotInRequests},
		"linger":                  {queue: 500, request: 30, took: ms, want: InClient},
		"distant":                 {queue: 5, request: 80, took: ms, want: InNetwork},
		"queued behind the link":  {queue: 900, request: 80, took: ms, more: 1000, want: InNetwork},
		"queued behind the disk":  {queue: 900, request: 80, took: 70 * ms, more: 1000, want: InBroker},
		"saturated, fast link":    {queue: 900, request: 3, took: ms, more: 20000, want: Unclear},
		"saturated, fast disk":    {queue: 900, request: 1, took: ms, more: 20000, want: Unclear},
		"slow since the push":     {queue: 1, request: 2, took: 70 * ms, want: InBroker},
		"waiting for memory":      {request: 80, took: ms, sample: Sample{Waited: 70 * ms}, want: InBroker},
		"broker has recovered":    {request: 80, took: ms, earlier: 70 * ms, want: Unclear},
		"a broker is missing":     {request: 80, took: ms, incomplete: true, want: Unclear},
		"throttled":               {queue: 900, request: 2, took: ms, sample: Sample{Throttled: true}, want: InQuota},
		"failing":                 {queue: 900, request: 2, took: ms, sample: Sample{Failed: true}, want: Failing},
		"long polls are not slow": {took: 500 * ms, sample: Sample{Fetch: true}, want: Unknown},
	} {
		first, second := new(Registry), new(Registry)
		expect(t, name, open(first, "a", "a").Push(pushOf(1, now, slices.Concat(gauge(batchSize, c.batch), gauge(queueTime, c.queue), gauge(requestLatency, c.request)))), nil)
		conn := open(second, "a", "a")
		conn.Count(now-slotCount*slotLength, time.Hour, Sample{})     // overwritten
		conn.Count(now-(slotCount+1)*slotLength, time.Hour, Sample{}) // expired
		conn.Count(now-2*time.Minute, c.earlier, Sample{})
		for range 1 + c.more {
			conn.Count(now, c.took, c.sample)
		}
		got := Merge(map[int32]Listing{1: first.List(now, meta.NewImage(), ""), 2: second.List(now, meta.NewImage(), "")}, !c.incomplete).Clients
		if len(got) != 1 || got[0].Verdict.Place != c.want || c.want == InBroker && !strings.Contains(got[0].Verdict.Reason, "broker 2") {
			t.Errorf("%s: got %+v, want %s", name, got, c.want)
		}
	}
}

func TestReportShowsLatestPushOfSlowestInstance(t *testing.T) {
	first, second := new(Registry), new(Registry)
	expect(t, "push", open(first, "a", "a").Push(pushOf(1, 0, gauge(queueTime, 9000))), nil)
	expect(t, "push", open(second, "a", "a").Push(pushOf(1, time.Second, gauge(queueTime, 1000))), nil)
	expect(t, "push", open(second, "a", "a").Push(pushOf(2, time.Second, gauge(queueTime, 2000))), nil)
	if c := report(time.Second, "", first, second).Clients[0]; c.Instances != 2 || c.Reported.delay() != 2 {
		t.Errorf("%d instances, delay %v", c.Instances, c.Reported.delay())
	}
	if report(time.Hour, "", first, second).Clients[0].Reported != nil {
		t.Error("an outdated push is shown")
	}
}
