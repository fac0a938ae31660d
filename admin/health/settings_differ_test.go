package health

import (
	"strings"
	"testing"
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
