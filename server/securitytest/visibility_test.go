package securitytest

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
	"ringlog/test/kit/ringlogtest"
)

// hiddenName is a topic, a group and a transactional id on which alice never has a right.
const hiddenName = "secret"

// twoViews has a connection of admin and one of alice to a broker with a second topic.
type twoViews struct {
	*fixture
	asAdmin, asAlice net.Conn
	hiddenID         [16]byte
}

func startTwoViews(t *testing.T, settings ...string) *twoViews {
	f := start(t, settings...)
	v := &twoViews{f, must(f.dial(f.sasl, f.as("admin"))), must(f.dial(f.sasl, f.as("alice"))), must(kadm.NewClient(f.admin).CreateTopic(f.ctx, 1, 1, nil, hiddenName)).ID}
	check(v.asAlice.SetDeadline(time.Now().Add(devcluster.Timeout)))
	return v
}

var anyError = regexp.MustCompile(`"ErrorCode":[^0]`)

// prepare repeats a request as admin until it succeeds.
func (v *twoViews) prepare(request kmsg.Request) (response kmsg.Response) {
	check(devcluster.Await(v.ctx, kmsg.NameForKey(request.Key()), func(context.Context) error {
		response = must(ringlogtest.Exchange[kmsg.Response](v.asAdmin, request))
		if text := must(json.Marshal(response)); anyError.Match(text) {
			return errors.New(string(text))
		}
		return nil
	}))
	return response
}

// expect checks that the response to alice matches every pattern, except those that start with "!".
func (v *twoViews) expect(request kmsg.Request, patterns ...string) {
	v.Helper()
	text := responseText(v.asAlice, request)
	for _, pattern := range patterns {
		if pattern, absent := strings.CutPrefix(pattern, "!"); regexp.MustCompile(pattern).MatchString(text) == absent {
			v.Errorf("%s v%d: want match of %s to be %t: %s", kmsg.NameForKey(request.Key()), request.GetVersion(), pattern, !absent, text)
		}
	}
}

// either matches a topic by its name or its id.
func either(name string, id [16]byte) string {
	return `"` + name + `"|` + regexp.QuoteMeta(string(must(json.Marshal(id))))
}

func TestListingsHideWhatMayNotBeDescribed(t *testing.T) {
	t.Parallel()
	v := startTwoViews(t)
	v.prepare(v.request(kmsg.FindCoordinator, 3))
	v.prepare(v.requestWith(kmsg.FindCoordinator, 3, fields{"CoordinatorType": 1}))
	for _, id := range []string{name, hiddenName} {
		p := v.prepare(&kmsg.InitProducerIDRequest{Version: 2, TransactionalID: &id, TransactionTimeoutMillis: fiveMinutes}).(*kmsg.InitProducerIDResponse)
		for _, topic := range []string{name, hiddenName} {
			v.prepare(v.requestWith(kmsg.OffsetCommit, 6, fields{"Group": id, "Topic": topic, "MemberID": nil}))
			v.prepare(v.requestWith(kmsg.AddPartitionsToTxn, 3, fields{"TransactionalID": id, "Topic": topic, "ProducerID": p.ProducerID, "ProducerEpoch": p.ProducerEpoch}))
		}
		v.prepare(v.requestWith(kmsg.IncrementalAlterConfigs, 1, fields{"ResourceType": kmsg.ConfigResourceTypeGroupConfig, "ResourceName": id, "Name": "consumer.session.timeout.ms", "Value": "50000"}))
	}
	listOf := func(kind kmsg.ConfigResourceType) kmsg.Request {
		return &kmsg.ListConfigResourcesRequest{Version: 1, ResourceTypes: []int8{int8(kind)}}
	}
	allOffsets, visible, hidden := fields{"Topics": nil, "MemberID": nil}, either(name, v.topicID), either(hiddenName, v.hiddenID)
	v.grant(rights{topic: meta.OpDescribe, group: meta.OpDescribe, txn: meta.OpDescribe, cluster: meta.OpDescribeConfigs})
	for _, request := range []kmsg.Request{
		&kmsg.MetadataRequest{Version: 0}, &kmsg.MetadataRequest{Version: 12}, &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 100},
		new(kmsg.ListGroupsRequest), new(kmsg.ListTransactionsRequest), v.request(kmsg.DescribeTransactions, 0),
		v.requestWith(kmsg.OffsetFetch, 7, allOffsets), v.requestWith(kmsg.OffsetFetch, 8, allOffsets), v.requestWith(kmsg.OffsetFetch, 10, allOffsets),
		listOf(kmsg.ConfigResourceTypeTopic), listOf(kmsg.ConfigResourceTypeGroupConfig),
	} {
		if text := responseText(v.asAdmin, request); !regexp.MustCompile(hidden).MatchString(text) {
			t.Errorf("%T has nothing to hide: %s", request, text)
		}
		v.expect(request, visible, "!"+hidden)
	}
	v.grant(rights{cluster: meta.OpDescribe})
	v.expect(new(kmsg.ListGroupsRequest), hidden)
}

func TestGroupDescriptionHidesMembersOfDeniedTopics(t *testing.T) {
	t.Parallel()
	v := startTwoViews(t)
	v.grant(rights{group: meta.OpDescribe, topic: meta.OpDescribe})
	v.prepare(v.request(kmsg.FindCoordinator, 3))
	describe := v.request(kmsg.ConsumerGroupDescribe, 0)
	heartbeat := &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: name, MemberID: "member", RebalanceTimeoutMillis: fiveMinutes}
	for _, step := range []struct {
		regex string
		names []string
		state string // what admin sees
	}{
		{"", []string{name, hiddenName + "-to-be"}, `"Assignment":[^U]*"payroll"`},
		{"s.*t", []string{}, `"TargetAssignment":[^U]*"secret"`}, // the member has yet to give up its first topic
	} {
		heartbeat.SubscribedTopicRegex, heartbeat.SubscribedTopicNames = &step.regex, step.names
		check(devcluster.Await(v.ctx, step.state, func(context.Context) error {
			if heartbeat.Topics = nil; heartbeat.MemberEpoch == 0 {
				heartbeat.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			}
			heartbeat.MemberEpoch = v.prepare(heartbeat).(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch
			if text := responseText(v.asAdmin, describe); !regexp.MustCompile(step.state).MatchString(text) {
				return errors.New(text)
			}
			return nil
		}))
		v.expect(describe, `"ErrorCode":29`, "!"+hiddenName, `!"member"`)
	}
}

func TestAuthorizedOperationsAreThoseOfThePrincipal(t *testing.T) {
	t.Parallel()
	v := startTwoViews(t)
	v.prepare(v.request(kmsg.FindCoordinator, 3))
	v.prepare(v.requestWith(kmsg.OffsetCommit, 6, fields{"MemberID": nil}))
	v.grant(rights{topic: meta.OpWrite, group: meta.OpRead, cluster: meta.OpAlter})
	// Bits are numbered by operation: Describe is 256, Alter 128, Write 16 and Read 8.
	const onTopic, onGroup, onCluster = `AuthorizedOperations":272\b`, `AuthorizedOperations":264\b`, `AuthorizedOperations":384\b`
	asked := fields{"IncludeTopicAuthorizedOperations": true, "IncludeClusterAuthorizedOperations": true, "IncludeAuthorizedOperations": true, "Cursor": nil}
	v.expect(v.requestWith(kmsg.Metadata, 9, asked), onTopic, onCluster)
	v.expect(v.requestWith(kmsg.DescribeTopicPartitions, 0, asked), onTopic)
	v.expect(v.requestWith(kmsg.DescribeCluster, 0, asked), onCluster)
	v.expect(v.requestWith(kmsg.DescribeGroups, 5, asked), onGroup)
	v.prepare(&kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: name, MemberID: "member", RebalanceTimeoutMillis: fiveMinutes,
		SubscribedTopicNames: []string{name}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}})
	v.expect(v.requestWith(kmsg.ConsumerGroupDescribe, 0, asked), onGroup)
}

func TestDenialsIdentifyTheElementAndRevealNoState(t *testing.T) {
	t.Parallel()
	v := startTwoViews(t)
	const denied = `"ErrorCode":29`
	check(v.admin.ProduceSync(v.ctx, &kgo.Record{Topic: hiddenName}).FirstErr())
	v.prepare(v.request(kmsg.FindCoordinator, 3))
	v.grant(rights{topic: meta.OpAll, group: meta.OpAll, txn: meta.OpAll})
	for _, topic := range []string{hiddenName, "missing"} { // which must look the same
		for key, version := range map[kmsg.Key]int16{
			kmsg.Metadata: 0, kmsg.DescribeTopicPartitions: 0, kmsg.ListOffsets: 2, kmsg.Produce: 9, kmsg.Fetch: 12, kmsg.OffsetFetch: 7, kmsg.DeleteTopics: 6,
		} {
			v.expect(v.requestWith(key, version, fields{"Topic": topic, "TopicID": nil, "Cursor": nil, "ForgottenTopics": nil}), denied, topic, "!"+name)
		}
	}
	v.expect(&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new(hiddenName), TopicID: [16]byte{1}}}}, denied)
	v.expect(&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new(name), TopicID: v.hiddenID}}}, denied, "!"+hiddenName)
	v.expect(&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new("")}}}, denied)
	v.expect(v.requestWith(kmsg.OffsetFetch, 7, fields{"Topic": hiddenName}), `"Offset":-1`)
	v.expect(v.requestWith(kmsg.OffsetFetch, 7, fields{"Group": hiddenName, "Topics": nil}), `"ErrorCode":30`)
	v.expect(v.requestWith(kmsg.OffsetFetch, 8, fields{"Group": hiddenName, "Topic": "missing"}), `"ErrorCode":30`, "!missing")
	v.expect(&kmsg.DescribeGroupsRequest{Groups: []string{hiddenName}}, `"ErrorCode":30`, hiddenName)
	v.expect(&kmsg.InitProducerIDRequest{TransactionalID: new(hiddenName)}, `"ProducerID":-1,"ProducerEpoch":-1`)
	v.expect(&kmsg.AddPartitionsToTxnRequest{TransactionalID: name, Topics: []kmsg.AddPartitionsToTxnRequestTopic{
		{Topic: name, Partitions: []int32{0}}, {Topic: hiddenName, Partitions: []int32{0}},
	}}, denied, `"ErrorCode":55`) // OPERATION_NOT_ATTEMPTED

	// A denied fetch does not wait for records, and an epoch comparison does not reveal the end of the log.
	fetch := fields{"Topic": hiddenName, "ForgottenTopics": nil, "FetchOffset": 1, "MinBytes": 1, "MaxWaitMillis": fiveMinutes, "CurrentLeaderEpoch": -1, "LastFetchedEpoch": -1}
	before := v.metric("denials")
	v.expect(v.requestWith(kmsg.Fetch, 12, fetch), denied, `"HighWatermark":-1,"LastStableOffset":-1,"LogStartOffset":-1`)
	if denials := v.metric("denials") - before; denials != 1 {
		t.Errorf("one fetch counted as %v denials", denials)
	}
	fetch["FetchOffset"], fetch["LastFetchedEpoch"] = 100, 0
	if text := responseText(v.asAdmin, v.requestWith(kmsg.Fetch, 12, fetch)); !strings.Contains(text, `"EndOffset":1,`) {
		t.Errorf("the fetch does not diverge: %s", text)
	}
	v.expect(v.requestWith(kmsg.Fetch, 12, fetch), denied, `"HighWatermark":-1`, `"EndOffset":-1`)

	v.expect(&kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{name, hiddenName}, TimeoutMillis: fiveMinutes}, denied, `"ErrorCode":0`)
	v.prepare(v.requestWith(kmsg.ListOffsets, 2, fields{"Topic": hiddenName})) // it still exists

	v.grant(rights{cluster: meta.OpCreate})
	v.expect(v.requestWith(kmsg.CreateTopics, 5, fields{"Topic": "new", "NumPartitions": 1, "ReplicationFactor": 1, "ReplicaAssignment": nil, "Configs": nil}),
		`"ErrorCode":0`, `"ConfigErrorCode":29`, "!retention")
}

func TestRightsApplyToTheirResourceType(t *testing.T) {
	t.Parallel()
	v := startTwoViews(t)
	denial := regexp.MustCompile(`"ErrorCode":(29|30|31|53)\b`)
	for _, row := range []struct {
		resource meta.ACLResource
		requests []kmsg.Request
	}{
		{txn, []kmsg.Request{v.requestWith(kmsg.FindCoordinator, 3, fields{"CoordinatorType": 1}), v.requestWith(kmsg.FindCoordinator, 4, fields{"CoordinatorType": 1})}},
		{group, []kmsg.Request{v.requestWith(kmsg.DescribeConfigs, 1, fields{"ResourceType": kmsg.ConfigResourceTypeGroupConfig})}},
		{cluster, []kmsg.Request{
			v.requestWith(kmsg.DescribeConfigs, 1, fields{"ResourceType": kmsg.ConfigResourceTypeBroker}),
			v.requestWith(kmsg.AlterConfigs, 1, fields{"ResourceType": kmsg.ConfigResourceTypeBroker}),
			v.requestWith(kmsg.IncrementalAlterConfigs, 1, fields{"ResourceType": kmsg.ConfigResourceTypeBroker}),
		}},
	} {
		others := rights{topic: meta.OpAll, group: meta.OpAll, txn: meta.OpAll, cluster: meta.OpAll}
		delete(others, row.resource)
		for _, granted := range []rights{others, {row.resource: meta.OpAll}} {
			v.grant(granted)
			for _, request := range row.requests {
				if text := responseText(v.asAlice, request); denial.MatchString(text) != (granted[row.resource] == 0) {
					t.Errorf("%T with %v: %s", request, granted, text)
				}
			}
			h, _ := v.nativeCall(v.as("alice"), wire.KindFindCoordinator, &wire.FindCoordinator{Type: wire.TransactionCoordinator, Key: name})
			if (h.Code == wire.CodeDenied) != (granted[txn] == 0) {
				t.Errorf("native transaction coordinator with %v: code %d", granted, h.Code)
			}
		}
	}
}

func TestProduceWithoutATransactionalIDIsAuthorized(t *testing.T) {
	t.Parallel()
	v := startTwoViews(t)
	produce := func(batch []byte, kafkaCode string, nativeCode wire.Code) {
		t.Helper()
		v.expect(v.requestWith(kmsg.Produce, 9, fields{"TransactionID": nil, "Records": batch}), `"ErrorCode":`+kafkaCode)
		if h, _ := v.nativeCall(v.as("alice"), wire.KindProduce, &wire.Produce{Partition: wire.Partition{Topic: v.topicID}, Acks: -1, Batch: batch}); h.Code != nativeCode {
			t.Errorf("native: code %d, want %d", h.Code, nativeCode)
		}
	}
	logEnd := v.requestWith(kmsg.ListOffsets, 2, fields{"Timestamp": -1})
	v.grant(rights{topic: meta.OpRead})
	v.expect(new(kmsg.InitProducerIDRequest), `"ErrorCode":31`)
	produce(batchOf(nil), "29", wire.CodeDenied)
	v.grant(rights{topic: meta.OpWrite})
	v.expect(new(kmsg.InitProducerIDRequest), `"ErrorCode":0`)
	produce(batchOf(&wire.Producer{ID: 1}), "53", wire.CodeDenied)
	produce(batchOf(nil), "0", 0)
	v.expect(logEnd, `"Offset":2,`)
}

func TestRevocationAppliesToAWaitingFetch(t *testing.T) {
	t.Parallel()
	v := startTwoViews(t)
	v.grant(rights{topic: meta.OpRead})
	done := make(chan struct{})
	go func() {
		defer close(done)
		v.expect(v.requestWith(kmsg.Fetch, 4, fields{"MinBytes": 1, "MaxWaitMillis": fiveMinutes}), `"ErrorCode":29`, `"HighWatermark":-1`, `!"RecordBatches":"\w`)
	}()
	v.grant(nil)
	check(v.admin.ProduceSync(v.ctx, kgo.StringRecord("after the revocation")).FirstErr())
	<-done
}
