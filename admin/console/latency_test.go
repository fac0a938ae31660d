package console

import (
	"strings"
	"testing"

	"ringlog/admin/clusterview"
	"ringlog/internal/base/stalls"
)

func TestFsyncAdviceNamesTheCommandThatMeasuresIt(t *testing.T) {
	if advice := stageTexts["fsync"][1]; !strings.Contains(advice, "`ringlog perf device`") {
		t.Error(advice)
	}
}

func TestLatencyAdviceLeadsWithWaitsBeforeTheStages(t *testing.T) {
	for _, c := range []struct {
		throttled int
		causes    []stalls.Share
		want      string
	}{
		{1, nil, "A quota throttles 1 producer."},
		{0, []stalls.Share{{Cause: "follower", Share: 0.4}, {Cause: "quota", Broker: 1, Share: 0.3}, {Cause: "quota", Broker: 2, Share: 0.3}}, "The client was over its quota"},
		{0, []stalls.Share{{Cause: "memory", Share: 0.9}}, "The request waited for buffer memory"},
		{0, []stalls.Share{{Cause: "follower", Share: 0.9}, {Cause: "quota", Share: 0.1}}, "The longest stage is replication"},
	} {
		l := latency{Stages: []stageRow{{Stage: clusterview.Stage{Name: "replication"}, Share: 1}}, Stalls: stalls.Report{Causes: c.causes}}
		advice := l.advise(c.throttled)
		if !strings.HasPrefix(advice, c.want) || strings.Contains(advice, "network") != strings.Contains(c.want, "replication") {
			t.Errorf("want %q first: %s", c.want, advice)
		}
	}
}
