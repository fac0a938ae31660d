package securitytest

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

func streamsJoin(changelogs ...kmsg.TopicInfo) fields {
	none := []kmsg.TaskIDs{}
	return fields{"RebalanceTimeoutMillis": fiveMinutes, "ActiveTasks": none, "StandbyTasks": none, "WarmupTasks": none, "Subtopologies": []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
		{SubtopologyID: "0", SourceTopics: []string{name}, StateChangelogTopics: changelogs}}}
}

// changeStreamsGroups leaves an empty streams group.
func (e *effects) changeStreamsGroups() {
	e.covered = append(e.covered, kmsg.StreamsGroupTopologyDescriptionUpdate) // always rejected
	e.kafka(kmsg.StreamsGroupHeartbeat, 1, streamsJoin(), e.request(kmsg.StreamsGroupDescribe, 1), `"MemberID":"payroll"`)
	responseText(e.observer, e.requestWith(kmsg.StreamsGroupHeartbeat, 1, fields{"MemberEpoch": -1, "Topology": nil}))
}

func TestStreamsInternalTopicsNeedTheClientsRights(t *testing.T) {
	t.Parallel()
	e := startEffects(t)
	expect := func(request kmsg.Request, want string) string {
		t.Helper()
		text := responseText(e.alice, request)
		if !strings.Contains(text, want) {
			t.Fatalf("want %s in %s", want, text)
		}
		return text
	}
	admin := kadm.NewClient(e.admin)
	allow := func(op kadm.ACLOperation) {
		must(admin.CreateACLs(e.ctx, kadm.NewACLs().Allow("User:alice").AllowHosts("*").Topics("store").ResourcePatternType(kadm.ACLPatternLiteral).Operations(op)))
	}
	join := e.requestWith(kmsg.StreamsGroupHeartbeat, 1, streamsJoin(kmsg.TopicInfo{Topic: "store"}))
	describe := e.request(kmsg.StreamsGroupDescribe, 1)
	e.grant(rights{group: meta.OpRead, topic: meta.OpRead})
	expect(join, `"ErrorCode":29`)
	allow(kadm.OpDescribe)
	expect(join, "cannot create store")
	expect(describe, `"State":"NotReady"`)
	allow(kadm.OpCreate)
	expect(join, `missing internal topics: store"`)
	e.await(describe, `"State":"(Assigning|Stable)"`)

	e.grant(rights{group: meta.OpRead})
	if text := expect(describe, `"ErrorCode":29`); strings.Contains(text, "store") {
		t.Errorf("a denied description names a topic: %s", text)
	}
}
