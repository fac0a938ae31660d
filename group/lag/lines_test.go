package lag_test

import (
	"fmt"
	"testing"
	"time"

	"ringlog/group/lag"
)

func TestAbandonedGroupsGetOneSummary(t *testing.T) {
	w := &watch{Monitor: lag.NewMonitor(), now: noon}
	step := func(group string, usedAt time.Time, committed, start int64) []lag.Event {
		topics := []lag.TopicLook{{Topic: "orders", Partitions: []lag.PartitionLook{w.look(0, committed, start, 1000, time.Minute)}}}
		return w.Step(w.now, &lag.GroupLook{Group: group, UsedAt: usedAt, Topics: topics})
	}
	events, summaries := 0, []lag.Summary{}
	for range 50 {
		w.now = w.now.Add(time.Minute)
		for i := range 100 {
			events += len(step(fmt.Sprintf("old%02d", i), noon, 10, 30))
		}
		if s, ok := w.Summarize(w.now); ok {
			summaries = append(summaries, s)
		}
	}
	if events != 8 || len(summaries) != 1 || summaries[0].Groups != 92 || summaries[0].LostRecords != 92*20 || len(summaries[0].Examples) != 5 {
		t.Fatalf("%d events, summaries %+v", events, summaries)
	}
	for name, got := range map[string][]lag.Event{
		"has members":        step("live", time.Time{}, 10, 30),
		"has members again":  step("old97", time.Time{}, 10, 30),
		"commits again":      step("old98", w.now, 10, 30),
		"was reset to start": step("old99", w.now, 30, 30),
	} {
		if len(got) != 1 || got[0].Kind != lag.EventLost || got[0].LostFrom != 10 || got[0].LostUntil != 30 {
			t.Errorf("a group that %s: %+v", name, got)
		}
	}
	for _, g := range w.Snapshot().Groups {
		if g.Topics[0].Lost != 20 {
			t.Errorf("group %s counts %d lost records", g.Group, g.Topics[0].Lost)
		}
	}
}
