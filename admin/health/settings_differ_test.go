package health

import (
	"slices"
	"strings"
	"testing"

	"ringlog/internal/adminwire"
)

func TestRemedyForDifferingSettings(t *testing.T) {
	for _, c := range []struct {
		setting   string
		overrides []string
		want      string
	}{
		{"retention.ms", nil, "`ringlog config set broker all log.retention.ms=VALUE`"},
		{"retention.ms", []string{"log.roll.ms"}, "`ringlog config set broker all log.retention.ms=VALUE`"},
		{"retention.ms", []string{"log.retention.hours", "log.retention.ms"}, "`ringlog config set broker 2 --unset log.retention.ms --unset log.retention.hours`"},
		{"offsets.topic.replication.factor", nil, "in every broker's file, and restart"},
	} {
		problems := settingsDiffer(&Facts{Brokers: []Broker{
			{ID: 1, Settings: map[string]string{c.setting: "1"}},
			{ID: 2, Settings: map[string]string{c.setting: "2"}, Overrides: c.overrides},
		}})
		if len(problems) != 1 || !strings.Contains(problems[0].Remedy, c.want) {
			t.Errorf("want %s: %+v", c.want, problems)
		}
	}
}

func TestRemediesReachABrokersOwnValue(t *testing.T) {
	const cleaner = "log.cleaner.io.max.bytes.per.second"
	for _, c := range []struct {
		kind      Kind
		overrides []string
		want      string
	}{
		{"retention-held", nil, "`ringlog config set broker all log.retention.ms=VALUE`"},
		{"retention-held", []string{"log.retention.ms"}, "`ringlog config set broker 2 --unset log.retention.ms`"},
		{"compaction-behind", nil, "`ringlog config set broker all NAME=VALUE`"},
		{"compaction-behind", []string{cleaner}, "`ringlog config set broker 2 NAME=VALUE`"},
	} {
		problems := Judge(Facts{Brokers: []Broker{
			{ID: 1, Settings: map[string]string{"compression.type": "a", "retention.ms": "1"}, Expiry: &adminwire.Expiry{HeldBy: []int32{2}}},
			{ID: 2, Settings: map[string]string{"compression.type": "b", "retention.ms": "2"}, Overrides: c.overrides, CompactionBehind: 1},
		}})
		p := problems[slices.IndexFunc(problems, func(p Problem) bool { return p.Kind == c.kind })]
		if checkShape(t, p); !strings.Contains(p.Remedy, c.want) {
			t.Errorf("want %s: %+v", c.want, p)
		}
	}
}
