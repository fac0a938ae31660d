package securitytest

import (
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/client"
	"ringlog/internal/auth/clientauth"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
	"ringlog/server"
	"ringlog/test/kit/ringlogtest"
)

const topic, group, cluster, txn = meta.ACLTopic, meta.ACLGroup, meta.ACLCluster, meta.ACLTransactionalID

var required = []struct {
	rights rights
	keys   []kmsg.Key
}{
	{rights{topic: meta.OpDescribe}, []kmsg.Key{kmsg.Metadata, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch, kmsg.DescribeTopicPartitions}},
	{rights{topic: meta.OpRead}, []kmsg.Key{kmsg.Fetch, kmsg.DescribeProducers}},
	{rights{topic: meta.OpWrite, txn: meta.OpWrite}, []kmsg.Key{kmsg.Produce, kmsg.AddPartitionsToTxn}},
	{rights{topic: meta.OpCreate}, []kmsg.Key{kmsg.CreateTopics}},
	{rights{topic: meta.OpAlter}, []kmsg.Key{kmsg.CreatePartitions}},
	{rights{topic: meta.OpDescribeConfigs}, []kmsg.Key{kmsg.DescribeConfigs}},
	{rights{topic: meta.OpAlterConfigs}, []kmsg.Key{kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs}},
	{rights{group: meta.OpDescribe}, []kmsg.Key{kmsg.FindCoordinator, kmsg.DescribeGroups, kmsg.ConsumerGroupDescribe, kmsg.ShareGroupDescribe, kmsg.StreamsGroupDescribe}},
	{rights{group: meta.OpRead}, []kmsg.Key{kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.LeaveGroup, kmsg.StreamsGroupTopologyDescriptionUpdate}},
	{rights{group: meta.OpRead, topic: meta.OpDescribe}, []kmsg.Key{kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat, kmsg.StreamsGroupHeartbeat}},
	{rights{group: meta.OpDescribe, topic: meta.OpDescribe}, []kmsg.Key{kmsg.OffsetFetch, kmsg.DescribeShareGroupOffsets}},
	{rights{group: meta.OpRead, topic: meta.OpRead}, []kmsg.Key{kmsg.OffsetCommit, kmsg.AlterShareGroupOffsets}},
	{rights{group: meta.OpRead}, []kmsg.Key{kmsg.ShareFetch, kmsg.ShareAcknowledge}}, // topics are checked within a session: see share_test.go
	{rights{group: meta.OpDelete, topic: meta.OpRead}, []kmsg.Key{kmsg.OffsetDelete, kmsg.DeleteShareGroupOffsets}},
	{rights{group: meta.OpDelete}, []kmsg.Key{kmsg.DeleteGroups}},
	{rights{txn: meta.OpWrite}, []kmsg.Key{kmsg.InitProducerID, kmsg.EndTxn}},
	{rights{txn: meta.OpDescribe}, []kmsg.Key{kmsg.DescribeTransactions}},
	{rights{txn: meta.OpWrite, group: meta.OpRead}, []kmsg.Key{kmsg.AddOffsetsToTxn}},
	{rights{txn: meta.OpWrite, group: meta.OpRead, topic: meta.OpRead}, []kmsg.Key{kmsg.TxnOffsetCommit}},
	{rights{cluster: meta.OpDescribe}, []kmsg.Key{kmsg.DescribeACLs, kmsg.DescribeLogDirs, kmsg.DescribeQuorum, kmsg.ListPartitionReassignments, kmsg.DescribeUserSCRAMCredentials}},
	{rights{cluster: meta.OpDescribeConfigs}, []kmsg.Key{kmsg.DescribeClientQuotas, kmsg.ListConfigResources}},
	{nil, []kmsg.Key{kmsg.GetTelemetrySubscriptions, kmsg.PushTelemetry}},
	{rights{cluster: meta.OpAlterConfigs}, []kmsg.Key{kmsg.AlterClientQuotas}},
	{rights{cluster: meta.OpAlter}, []kmsg.Key{kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.ElectLeaders, kmsg.AlterPartitionAssignments, kmsg.UnregisterBroker,
		kmsg.AddRaftVoter, kmsg.RemoveRaftVoter, kmsg.UnregisterController, kmsg.UpdateFeatures, kmsg.AlterUserSCRAMCredentials, kmsg.WriteTxnMarkers, kmsg.AlterReplicaLogDirs}},
	{nil, []kmsg.Key{kmsg.ListGroups, kmsg.ListTransactions, kmsg.DescribeCluster}},
	{rights{topic: meta.OpDelete}, []kmsg.Key{kmsg.DeleteRecords, kmsg.DeleteTopics}},
}

// fields are values by field name, at any depth of a request. nil leaves a field empty.
type fields map[string]any

// fill gives every list one element and every name the fixture's, except for the given fields.
func (f *fixture) fill(v reflect.Value, field string, given fields) {
	switch value, isGiven := given[field]; {
	case !v.CanSet(), isGiven && value == nil:
	case isGiven && reflect.ValueOf(value).CanConvert(v.Type()):
		v.Set(reflect.ValueOf(value).Convert(v.Type()))
	case field == "Acks":
		v.SetInt(-1)
	case field == "ResourceType":
		v.SetInt(int64(topic))
	case v.Type() == reflect.TypeOf(f.topicID):
		v.Set(reflect.ValueOf(f.topicID))
	case v.Kind() == reflect.String:
		v.SetString(name)
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem(), field, given)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		f.fill(v.Index(0), field, given)
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			f.fill(v.Field(i), v.Type().Field(i).Name, given)
		}
	}
}

func (f *fixture) request(key kmsg.Key, version int16) kmsg.Request {
	return f.requestWith(key, version, nil)
}

func (f *fixture) requestWith(key kmsg.Key, version int16, given fields) kmsg.Request {
	request := key.Request()
	f.fill(reflect.ValueOf(request).Elem(), "", given)
	request.SetVersion(version)
	return request
}

func responseText(conn net.Conn, request kmsg.Request) string {
	return string(must(json.Marshal(must(ringlogtest.Exchange[kmsg.Response](conn, request)))))
}

// eachGrant calls try with one right missing at a time, and then with all of them.
func (f *fixture) eachGrant(all rights, try func(granted rights, wantDenied bool)) {
	for missing := range all {
		granted := rights{}
		for resource, op := range all {
			if resource != missing {
				granted[resource] = op
			} else if op != meta.OpDescribe {
				granted[resource] = meta.OpDescribe
			}
		}
		f.grant(granted)
		try(granted, true)
	}
	f.grant(all)
	try(all, false)
}

func TestEveryKafkaAPI(t *testing.T) {
	t.Parallel()
	f := start(t)
	alice, denial := must(f.dial(f.sasl, f.as("alice"))), regexp.MustCompile(`"ErrorCode":(29|30|31|53)\b`)
	check(kadm.NewClient(f.admin).CommitAllOffsets(f.ctx, name, kadm.Offsets{name: {0: {Topic: name}}}))
	apis := must(ringlogtest.Exchange[*kmsg.ApiVersionsResponse](alice, new(kmsg.ApiVersionsRequest))).ApiKeys
	covered := []kmsg.Key{kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate}
	covered = append(covered, kmsg.CreateDelegationToken, kmsg.RenewDelegationToken, kmsg.ExpireDelegationToken, kmsg.DescribeDelegationToken) // see blackbox/referee_tokens_test.go
	for _, row := range required {
		covered = append(covered, row.keys...)
		f.eachGrant(row.rights, func(granted rights, wantDenied bool) {
			for _, api := range apis {
				key := kmsg.Key(api.ApiKey)
				for version := api.MinVersion; version <= api.MaxVersion && slices.Contains(row.keys, key); version++ {
					if key == kmsg.Produce && version < 3 || key == kmsg.DescribeLogDirs && version < 3 { // unsupported; no error field
						continue
					}
					wantDenied := wantDenied || key == kmsg.AddPartitionsToTxn && version >= 4 // needs ClusterAction
					if text := responseText(alice, f.request(key, version)); denial.MatchString(text) != wantDenied {
						t.Errorf("%s v%d with %v: %s", key.Name(), version, granted, text)
					}
				}
			}
		})
	}
	for _, api := range apis {
		key := kmsg.Key(api.ApiKey)
		if at := slices.Index(covered, key); at < 0 {
			t.Errorf("%s has no row in required", key.Name())
		} else if at >= 3 {
			if _, err := ringlogtest.Exchange[kmsg.Response](must(f.dial(f.sasl, clientauth.Config{TLS: f.tls()})), f.request(key, api.MaxVersion)); err == nil {
				t.Errorf("%s was served before authentication", key.Name())
			}
		}
	}
}

func nativeFrame(kind wire.Kind, m wire.Message) []byte {
	return new(wire.Codec).AppendFrame(nil, wire.Header{Kind: kind}, m)
}

func nativeHello(clientID string) []byte {
	return nativeFrame(wire.KindHello, &wire.Hello{Magic: wire.Magic, VersionMax: wire.Version, ClientID: clientID})
}

// nativeCall returns the response to one request, or the first push of a subscription.
func (f *fixture) nativeCall(auth clientauth.Config, kind wire.Kind, request wire.Message) (h wire.Header, body []byte) {
	conn := must(auth.Native(new(net.Dialer).DialContext)(f.ctx, "tcp", f.server.NativeAddr()))
	defer conn.Close()
	must(conn.Write(append(nativeHello(""), nativeFrame(kind, request)...)))
	for h.Code == 0 && h.Kind != wire.KindRecords && (h.Kind != kind || kind == wire.KindSubscribe || kind == wire.KindSubscribeV2) {
		h, body = readNative(conn)
	}
	return h, body
}

func readNative(from io.Reader) (wire.Header, []byte) {
	header := make([]byte, wire.HeaderBytes)
	must(io.ReadFull(from, header))
	h := must(wire.ParseHeader(header))
	body := make([]byte, h.Length-len(header))
	must(io.ReadFull(from, body))
	return h, body
}

func TestEveryNativeRequest(t *testing.T) {
	t.Parallel()
	f := start(t)
	check(f.admin.ProduceSync(f.ctx, kgo.StringRecord("x")).FirstErr())
	for _, row := range []struct {
		kind    wire.Kind
		request wire.Message
		rights  rights
		codeAt  int // of the first element's code, from the end of the response
	}{
		{wire.KindPing, &wire.Empty{}, nil, 0},
		{wire.KindMetadata, &wire.MetadataRequest{}, rights{topic: meta.OpDescribe}, 27},
		{wire.KindCreateTopic, &wire.CreateTopic{}, rights{topic: meta.OpCreate}, 0},
		{wire.KindInitProducer, &wire.InitProducer{}, rights{txn: meta.OpWrite}, 0},
		{wire.KindProduce, &wire.Produce{}, rights{topic: meta.OpWrite, txn: meta.OpWrite}, 0},
		{wire.KindProduceMany, &wire.ProduceMany{}, rights{topic: meta.OpWrite, txn: meta.OpWrite}, 0},
		{wire.KindListOffsets, &wire.ListOffsets{}, rights{topic: meta.OpDescribe}, 2},
		{wire.KindSubscribe, &wire.Subscribe{Credit: 1}, rights{topic: meta.OpRead}, 18},
		{wire.KindFindCoordinator, &wire.FindCoordinator{}, rights{group: meta.OpDescribe}, 0},
		{wire.KindHeartbeat, &wire.Heartbeat{}, rights{group: meta.OpRead, topic: meta.OpDescribe}, 0},
		{wire.KindQueueHeartbeat, &wire.QueueHeartbeat{}, rights{group: meta.OpRead, topic: meta.OpDescribe}, 0},
		{wire.KindAcquire, &wire.Acquire{RecordsMax: 1}, rights{group: meta.OpRead, topic: meta.OpRead}, 10},
		{wire.KindAcknowledge, &wire.Acknowledge{}, rights{group: meta.OpRead, topic: meta.OpRead}, 2},
		{wire.KindExchange, &wire.Exchange{Acquire: wire.Acquire{RecordsMax: 1}}, rights{group: meta.OpRead, topic: meta.OpRead}, 25},
		{wire.KindCommit, &wire.GroupOffsets{}, rights{group: meta.OpRead, topic: meta.OpRead}, 0},
		{wire.KindEndTxn, &wire.EndTxn{}, rights{txn: meta.OpWrite}, 0},
		{wire.KindTxnCommit, &wire.TxnCommit{}, rights{txn: meta.OpWrite, group: meta.OpRead, topic: meta.OpRead}, 0},
		{wire.KindCommitted, &wire.GroupOffsets{}, rights{group: meta.OpDescribe, topic: meta.OpDescribe}, 0},
		{wire.KindEpochEnd, &wire.EpochEndRequest{}, rights{topic: meta.OpDescribe}, 18},
		{wire.KindSubscribeV2, &wire.SubscribeV2{Subscribe: wire.Subscribe{Credit: 1}}, rights{topic: meta.OpRead}, 18},
		{wire.KindHeartbeatV2, &wire.HeartbeatV2{}, rights{group: meta.OpRead, topic: meta.OpDescribe}, 0},
		{wire.KindCommitV2, &wire.GroupOffsetsV2{}, rights{group: meta.OpRead, topic: meta.OpRead}, 0},
		{wire.KindCommittedV2, &wire.GroupOffsetsV2{}, rights{group: meta.OpDescribe, topic: meta.OpDescribe}, 0},
		{wire.KindGroupSession, &wire.DescribeGroup{}, rights{group: meta.OpRead}, 0},
		{wire.KindDescribeGroup, &wire.DescribeGroup{}, rights{group: meta.OpDescribe}, 0},
		{wire.KindCountDead, &wire.CountDead{}, rights{group: meta.OpRead}, 0},
		{wire.KindListDead, &wire.ListDead{}, rights{group: meta.OpRead, topic: meta.OpRead}, 0},
		{wire.KindRedrive, &wire.Redrive{}, rights{group: meta.OpRead, topic: meta.OpRead}, 0},
		{wire.KindCreateTopicV2, &wire.CreateTopicV2{}, rights{topic: meta.OpCreate}, 0},
		{wire.KindSession, &wire.Empty{}, rights{}, 0},
		{wire.KindRenewSession, &wire.RenewSession{}, rights{}, 0},
		{wire.KindProgress, &wire.Progress{TimeoutMillis: 1000}, rights{}, 0},
		{wire.KindPrepareDelete, &wire.PrepareDelete{}, rights{topic: meta.OpDelete}, 0},
		{wire.KindDeleteTopic, &wire.DeleteTopic{}, rights{topic: meta.OpDelete}, 0}, // last, because it deletes the topic
	} {
		f.fill(reflect.ValueOf(row.request).Elem(), "", nil)
		if h, _ := f.nativeCall(clientauth.Config{TLS: f.tls()}, row.kind, row.request); h.Code != wire.CodeAuthentication {
			t.Errorf("kind %d before authentication: code %d", row.kind, h.Code)
		}
		f.eachGrant(row.rights, func(granted rights, wantDenied bool) {
			h, body := f.nativeCall(f.as("alice"), row.kind, row.request)
			if row.kind == wire.KindProduceMany && h.Code == 0 {
				var many wire.ProducedMany
				check(new(wire.Codec).Decode(body, &many))
				h.Code = many.Results[0].Code
			}
			if denied := h.Code == wire.CodeDenied || strings.HasPrefix(string(body[max(len(body)-row.codeAt, 0):]), "\x00\x1d"); denied != wantDenied {
				t.Errorf("kind %d with %v: code %d, %q", row.kind, granted, h.Code, body)
			}
		})
	}
}

func TestDeniedRequestsRevealNothing(t *testing.T) {
	t.Parallel()
	f := start(t)
	admin, alice := kadm.NewClient(f.admin), must(f.dial(f.sasl, f.as("alice")))
	check(admin.CommitAllOffsets(f.ctx, name, kadm.Offsets{name: {0: {Topic: name}}}))
	for _, request := range []kmsg.Request{
		new(kmsg.MetadataRequest), new(kmsg.ListGroupsRequest), &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 1},
		&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{TopicID: f.topicID}}},
	} {
		if text := responseText(alice, request); strings.Contains(text, name) {
			t.Errorf("%T reveals %s", request, text)
		}
	}
	f.grant(rights{topic: meta.OpRead, group: meta.OpDescribe, cluster: meta.OpDescribe})
	for user, want := range map[string]int{"nobody": 401, "alice": 403, "admin": 200} {
		for path, want := range map[string]int{"/metrics": want, "/v1/topics": want, "/livez": 200} {
			request := must(http.NewRequest("GET", "https://"+user+":"+password+"@"+f.server.AdminAddr().String()+path, nil))
			response := must(clientauth.Config{TLS: f.tls()}.Do(request))
			if check(response.Body.Close()); response.StatusCode != want {
				t.Errorf("%s as %s: status %d, want %d", path, user, response.StatusCode, want)
			}
		}
	}
}

func TestGrantSurvivesRestartAndRevocationStopsConsumers(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.grant(rights{topic: meta.OpAll})
	check(f.server.Shutdown(f.ctx))
	f.server = must(server.Start(f.ctx, f.config))
	native := must(client.Dial(f.ctx, client.Config{Brokers: []string{f.server.NativeAddr()}, TLS: f.tls(), SASL: f.as("alice").SASL}))
	defer native.Close()
	consumer := must(native.NewConsumer(f.ctx, client.ConsumerConfig{Topics: []string{name}}))
	kafka, large := f.client(f.sasl, f.as("alice"), kgo.ConsumeTopics(name)), strings.Repeat("0123456789", 90_000)
	check(kafka.ProduceSync(f.ctx, kgo.StringRecord(large)).FirstErr())
	if string(must(consumer.Poll(f.ctx))[0].Value) != large || string(kafka.PollFetches(f.ctx).Records()[0].Value) != large {
		t.Fatal("the record changed")
	}
	f.grant(rights{topic: meta.OpDescribe})
	check(f.admin.ProduceSync(f.ctx, kgo.StringRecord("after the revocation")).FirstErr())
	if _, err := consumer.Poll(f.ctx); !errors.Is(err, client.ErrDenied) {
		t.Errorf("native: %v", err)
	}
	if err := kafka.PollFetches(f.ctx).Err(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("Kafka: %v", err)
	}
}
