package health

import (
	"strings"
	"testing"

	"ringlog/internal/base/features"
)

func TestUnreadableRemoteRecordsHaveARemedyForEachCause(t *testing.T) {
	for cause, want := range map[features.RemoteCause]string{
		features.RemoteUnavailable: "credentials: detail",
		features.RemoteOutdated:    "`ringlog tier take`",
		features.RemoteMissing:     "`ringlog tier take --accept-loss`",
		features.RemoteCorrupt:     "move it out of the store",
		features.RemoteGap:         "`ringlog topic trim TOPIC --partition 1 --to 8`",
	} {
		b := Broker{TierUnreadable: []features.RemoteFault{{Topic: "secret", Partition: 1, To: 8, Cause: cause, Detail: "detail"}}}
		hidden := b
		hidden.HideTopics(func(string) bool { return false })
		p := Judge(Facts{Brokers: []Broker{hidden}})[0]
		if !p.Unhealthy || !strings.Contains(p.Remedy, want) || b.TierUnreadable[0].Topic != "secret" {
			t.Errorf("%s: %+v", cause, p)
		}
	}
}
