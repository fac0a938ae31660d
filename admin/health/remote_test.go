package health

import (
	"strings"
	"testing"

	"ringlog/internal/adminwire"
)

func TestUnreadableRemoteRecordsHaveARemedyForEachCause(t *testing.T) {
	for cause, want := range map[adminwire.RemoteCause]string{
		adminwire.RemoteUnavailable: "storage: detail",
		adminwire.RemoteOutdated:    "`ringlog tier take`",
		adminwire.RemoteMissing:     "`ringlog tier take --accept-loss`",
		adminwire.RemoteCorrupt:     "move it out of the store",
		adminwire.RemoteGap:         "TOPIC-1 from tiered storage: they are in neither tier",
	} {
		b := Broker{TierUnreadable: []adminwire.RemoteFault{{Topic: "secret", Partition: 1, To: 8, Cause: cause, Detail: "detail"}}}
		hidden := b
		hidden.HideTopics(func(string) bool { return false })
		p := Judge(Facts{Brokers: []Broker{hidden}})[0]
		if checkShape(t, p); !p.Unhealthy || !strings.Contains(p.Summary+p.Remedy, want) || b.TierUnreadable[0].Topic != "secret" {
			t.Errorf("%s: %+v", cause, p)
		}
	}
}

func TestReleaseIsOfferedOnlyToTheOwnerOfTheStore(t *testing.T) {
	for _, holder := range []Broker{{TierHeld: true}, {TierHeld: true, TierSetAside: 1}} {
		for _, c := range []struct {
			other Broker
			want  string
		}{{Broker{}, "release"}, {Broker{TierMismatch: true}, "take"}, {Broker{TierSuperseded: true}, "take"}} {
			problems := Judge(Facts{Brokers: []Broker{holder, c.other}})
			p := problems[len(problems)-1]
			if len(p.Fixes) != 1 || len(p.Fixes[0].Steps) != 1 || p.Fixes[0].Steps[0].Command[2] != c.want {
				t.Errorf("want only tier %s: %+v", c.want, p)
			}
		}
	}
}
