package meta

import (
	"strings"
	"testing"
)

func TestKeepMissing(t *testing.T) {
	parse := func(text string) map[string]string {
		settings := map[string]string{}
		for pair := range strings.FieldsSeq(text) {
			name, value, _ := strings.Cut(pair, "=")
			settings[name] = value
		}
		return settings
	}
	for _, c := range []struct{ last, now, want string }{
		{"log.retention.hours=-1", "", "log.retention.hours=-1"},
		{"log.retention.hours=720 num.partitions=6", "log.segment.bytes=2000000", "log.retention.hours=720"},
		{"log.retention.ms=-1 log.retention.hours=168", "log.retention.hours=168", "log.retention.ms=-1"},
		{"log.cleanup.policy=compact", "", "log.cleanup.policy=compact"},
		{"log.cleanup.policy=", "", "log.cleanup.policy="},
		{"log.cleaner.delete.retention.ms=999999999", "", "log.cleaner.delete.retention.ms=999999999"},
		{"log.cleaner.min.compaction.lag.ms=5000", "", "log.cleaner.min.compaction.lag.ms=5000"},
		// The default keeps at least as much.
		{"log.retention.hours=168", "", ""},
		{"log.retention.hours=1 log.retention.bytes=1000 ringlog.retention.strict=true", "", ""},
		{"log.cleanup.policy=compact,delete", "", ""},
		// The operator has chosen.
		{"log.retention.hours=-1", "log.retention.hours=1", ""},
		{"log.retention.ms=-1", "log.retention.hours=168", ""},
		{"", "log.retention.hours=1", ""},
		{"log.cleaner.min.compaction.lag.ms=5000", "log.cleaner.max.compaction.lag.ms=1000", ""},
		// Only another release accepts the value.
		{"log.retention.hours=forever", "", ""},
	} {
		defaults, err := NewDefaults(parse(c.now))
		if err != nil {
			t.Fatal(err)
		}
		extended, kept := defaults.KeepMissing(parse(c.last))
		var got []string
		for _, setting := range kept {
			got = append(got, setting.Name+"="+setting.Value)
			if value, set := extended.RetentionSettings()[setting.Name]; !set || value != setting.Value {
				t.Errorf("from %q to %q: %s does not apply", c.last, c.now, setting.Name)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("from %q to %q: kept %q, want %q", c.last, c.now, got, c.want)
		}
	}
}
