package securitytest

import (
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/queuetag"
	"ringlog/meta"
	"ringlog/test/kit/ringlogtest"
)

// changeShareGroups needs a record at offset 0. It leaves the group as it found it: with committed offsets only.
func (e *effects) changeShareGroups() {
	responseText(e.observer, e.request(kmsg.DeleteGroups, 1))
	offsets, members := e.request(kmsg.DescribeShareGroupOffsets, 0), e.request(kmsg.ShareGroupDescribe, 1)
	e.kafka(kmsg.AlterShareGroupOffsets, 0, nil, offsets, `"StartOffset":0,`)
	e.kafka(kmsg.ShareGroupHeartbeat, 1, nil, members, `"MemberID":"payroll"`)

	e.covered = append(e.covered, kmsg.ShareAcknowledge)
	e.expect(rights{group: meta.OpRead, topic: meta.OpRead}, func() {
		responseText(e.alice, e.openShareSession(fiveMinutes))
		responseText(e.alice, e.requestWith(kmsg.ShareAcknowledge, 2, fields{"ShareSessionEpoch": -1, "AcknowledgeTypes": []int8{1}}))
	}, offsets, `"StartOffset":[12],`)

	responseText(e.observer, e.requestWith(kmsg.ShareGroupHeartbeat, 1, fields{"MemberEpoch": -1}))
	e.kafka(kmsg.DeleteShareGroupOffsets, 0, nil, offsets, `"StartOffset":-1,`)
	responseText(e.observer, e.request(kmsg.DeleteGroups, 1))
	responseText(e.observer, e.requestWith(kmsg.OffsetCommit, 6, fields{"MemberID": nil, "Generation": -1, "Offset": 7}))
}

func (f *fixture) openShareSession(waitMillis int) kmsg.Request {
	return f.requestWith(kmsg.ShareFetch, 2, fields{"AcknowledgementBatches": nil, "ForgottenTopicsData": nil, "MaxRecords": 1, "MaxWaitMillis": waitMillis})
}

func TestShareSessionsAreCheckedOnEveryRequest(t *testing.T) {
	t.Parallel()
	e := startEffects(t)
	expect := func(conn net.Conn, request kmsg.Request, want string) {
		t.Helper()
		if text := responseText(conn, request); !regexp.MustCompile(want).MatchString(text) {
			t.Fatalf("want %s in %s", want, text)
		}
	}
	for range 2 {
		responseText(e.observer, e.requestWith(kmsg.Produce, 9, fields{"Records": batchOf(nil), "TransactionID": nil}))
	}
	responseText(e.observer, e.request(kmsg.AlterShareGroupOffsets, 0))
	e.grant(rights{group: meta.OpRead, topic: meta.OpRead})
	expect(e.alice, e.openShareSession(fiveMinutes), `"FirstOffset":0,"LastOffset":0`)

	accept := fields{"ShareSessionEpoch": 1, "AcknowledgeTypes": []int8{1}}
	expect(e.observer, e.requestWith(kmsg.ShareAcknowledge, 2, accept), `"ErrorCode":122,`) // another principal

	e.grant(rights{group: meta.OpRead, topic: meta.OpDescribe})
	expect(e.alice, e.requestWith(kmsg.ShareAcknowledge, 2, accept), `"ErrorCode":29,`)
	next := fields{"ShareSessionEpoch": 2, "Topics": nil, "ForgottenTopicsData": nil, "MaxRecords": 1}
	expect(e.alice, e.requestWith(kmsg.ShareFetch, 2, next), `"ErrorCode":29,.*"Records":"","AcquiredRecords":(null|\[\])`)

	e.grant(rights{group: meta.OpRead, topic: meta.OpRead})
	e.setQuota("user", "alice", "consumer_byte_rate", 1)
	next["ShareSessionEpoch"], next["MaxWaitMillis"] = 3, fiveMinutes
	r := must(ringlogtest.Exchange[*kmsg.ShareFetchResponse](e.alice, e.requestWith(kmsg.ShareFetch, 2, next)))
	if got := r.Topics[0].Partitions[0].AcquiredRecords; r.ThrottleMillis == 0 || len(got) != 1 || got[0].FirstOffset != 1 || got[0].DeliveryCount != 1 {
		t.Fatalf("want a throttled first delivery of offset 1: %+v", r)
	}
}

// A watch shows whether a partition has jobs, so it needs the rights of a fetch.
func TestWatchNeedsReadOnTheQueueAndTheTopic(t *testing.T) {
	t.Parallel()
	e := startEffects(t)
	responseText(e.observer, e.request(kmsg.AlterShareGroupOffsets, 0))
	request := e.openShareSession(1).(*kmsg.ShareFetchRequest)
	watch := queuetag.Watch{Partitions: []queuetag.PartitionID{{Topic: request.Topics[0].TopicID}}}
	request.Topics = nil
	queuetag.Set(&request.UnknownTags, watch)
	e.eachGrant(rights{group: meta.OpRead, topic: meta.OpRead}, func(granted rights, wantDenied bool) {
		response := must(ringlogtest.Exchange[*kmsg.ShareFetchResponse](e.alice, request))
		if watched, _ := queuetag.Get[queuetag.Watched](&response.UnknownTags); watched.Quiet == wantDenied {
			t.Errorf("with %v: error code %d, %+v", granted, response.ErrorCode, watched)
		}
	})
}

func TestNamingADeadLetterTopicNeedsWriteOnIt(t *testing.T) {
	t.Parallel()
	f := start(t, "errors.deadletterqueue.topic.name.prefix=pay")
	alice := must(f.dial(f.sasl, f.as("alice")))
	given := fields{"ResourceType": kmsg.ConfigResourceTypeGroupConfig, "Name": meta.ShareDeadLetterTopic.Name}
	for _, key := range []kmsg.Key{kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs} {
		f.eachGrant(rights{group: meta.OpAlterConfigs, topic: meta.OpWrite}, func(granted rights, wantDenied bool) {
			text := responseText(alice, f.requestWith(key, 1, given))
			if strings.Contains(text, "errors.deadletterqueue.group.enable") == wantDenied { // the next check after authorization
				t.Errorf("%s with %v: %s", key.Name(), granted, text)
			}
		})
	}
}
