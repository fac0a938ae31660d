package stalls

import (
	"testing"
	"time"

	"ringlog/internal/base/stages"
)

func TestPauseIsListedWithoutARequest(t *testing.T) {
	m := NewMonitor(1, new(stages.Recorder), nil)
	m.throttle.read = func(string) string { return "" }
	start := stages.Now() + time.Hour // after any garbage collection
	m.tick(start, start+50*ms)
	m.tick(start+time.Second, start+2*time.Second)
	r := m.Report(Query{Window: time.Hour, Limit: 10})
	if len(r.Stalls) != 1 || !r.Stalls[0].Pause || r.Stalls[0].Seconds != 1 || r.Stalls[0].Summary() != "cpu (100 %)" {
		t.Fatalf("the stalls are %+v", r.Stalls)
	}
	if r.SlowRequests != 0 || r.SlowSeconds != 0 || len(r.Remedies()) != 1 {
		t.Errorf("got %+v with remedies %v", r, r.Remedies())
	}

	request := explained{from: start + 990*ms, to: start + 2010*ms, split: split{stages.CPU: 1020 * ms}, topic: "t"}
	m.history.add(m.history.buckets[0].from, &request, 1, 1)
	if all := m.Report(Query{Window: time.Hour, Limit: 10}).Stalls; len(all) != 1 || all[0].Pause || all[0].Topic != "t" {
		t.Errorf("with a request that spans the pause, the stalls are %+v", all)
	}
}
