package broker

import (
	"testing"

	"ringlog/meta"
)

func TestMinISRChangesRespectTheOperator(t *testing.T) {
	for _, c := range []struct {
		name, have, derived, want string
		changed                   bool
	}{
		{"topic of an older release", "", "", "1", true},
		{"up to date", "1", "1", "1", false},
		{"setting changed", "1", "1", "2", true},
		{"no longer needed", "1", "1", "", true},
		{"operator's override", "2", "", "1", false},
		{"operator's override, nothing wanted", "1", "", "", false},
		{"changed by the operator", "2", "1", "1", false},
		{"unset by the operator", "", "1", "1", false},
	} {
		changes := minISRChanges(map[string]string{minISRSetting: c.have, derivedMinISR: c.derived}, c.want)
		if (changes != nil) != c.changed || c.changed && (changes[0].Value != c.want || (changes[0].Op == meta.ConfigDelete) != (c.want == "")) {
			t.Errorf("%s: %+v", c.name, changes)
		}
	}
}
