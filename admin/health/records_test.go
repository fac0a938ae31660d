package health

import (
	"strings"
	"testing"

	"ringlog/internal/adminwire"
)

func TestRemediesKeepNamesAsOperands(t *testing.T) {
	damage := Broker{Damage: []adminwire.Damage{{Topic: "--json", State: adminwire.DamageLost, TrimTo: 7, TrimDeletes: true}}}
	for want, facts := range map[string]Facts{
		"`ringlog topic trim --partition 0 --to 7 --yes -- --json`": {Brokers: []Broker{damage}},
		"`ringlog cluster elect --unclean -- --brokers other`":      {Partitions: []Partition{{Topic: "--brokers", Disputed: true}, {Topic: "other", Disputed: true}}},
		"`ringlog disk accept '/disk 1'` on":                        {Brokers: []Broker{{Withheld: []Withheld{{Path: "/disk 1"}}}}},
		"`ringlog disk accept '/disk 1'` and":                       {Brokers: []Broker{{Withheld: []Withheld{{Path: "/disk 1", Missing: "/b", Doubted: true}}}}},
	} {
		if remedy := Judge(facts)[0].Remedy; !strings.Contains(remedy, want) {
			t.Errorf("%q lacks %s", remedy, want)
		}
	}
}
