package retention

import (
	"errors"
	"strings"
	"testing"

	"ringlog/meta"
)

func TestLossOfATieredPartition(t *testing.T) {
	defaults, err := meta.NewDefaults(nil)
	if err != nil {
		t.Fatal(err)
	}
	tiered := map[string]string{"remote.storage.enable": "true"}
	for _, c := range []struct {
		name, value string
		want        int64
	}{
		{"remote.storage.enable", "false", 900},
		{"local.retention.ms", "7", 0},
		{"local.retention.bytes", "7", 0},
		{"remote.log.copy.disable", "true", 0},
		{"retention.bytes", "4000", 600},
		{"retention.bytes", "10000", 0},
	} {
		changed := meta.ApplyConfigChanges(tiered, []meta.ConfigChange{{Name: c.name, Value: c.value}})
		stricter := stricterLimits(defaults.Topic(&meta.Topic{Configs: tiered}), defaults.Topic(&meta.Topic{Configs: changed}))
		p := partition{limits: stricter, localStart: 900, end: 1000, localBytes: 1000}
		if got, cause := p.loss(); got != c.want {
			t.Errorf("%s=%s: %d records %s, want %d", c.name, c.value, got, cause, c.want)
		}
	}
}

func TestDescribeBoundsTopicsAndAdmitsUnknownCounts(t *testing.T) {
	losses := make([]Loss, 25)
	for i := range losses {
		losses[i] = Loss{Topic: "orders", Records: 2}
	}
	if got := Describe(losses); len(got) != topicsNamedMax+2 || got[len(got)-1] != "This permanently deletes up to 50 records." {
		t.Errorf("got %q", got)
	}
	losses[20].Err = errors.New("no leader")
	if got := strings.Join(Describe(losses), " "); strings.Contains(got, "up to") {
		t.Errorf("a total is given although a count failed: %s", got)
	}
}
