package securitytest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/pacing"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/test/kit/ringlogtest"
)

const fiveMinutes = 300_000

// effects sends valid requests as alice and watches the state as admin.
type effects struct {
	*fixture
	alice, observer net.Conn
	covered         []kmsg.Key

	topics, logEnd, offsets, transaction, members kmsg.Request // views of the state
}

func startEffects(t *testing.T) *effects {
	f := start(t, "auto.create.topics.enable=true", "group.min.session.timeout.ms=1")
	e := &effects{fixture: f, alice: must(f.dial(f.sasl, f.as("alice"))), observer: must(f.dial(f.sasl, f.as("admin"))),
		topics:      f.request(kmsg.Metadata, 9),
		logEnd:      f.requestWith(kmsg.ListOffsets, 2, fields{"Timestamp": -1}),
		offsets:     f.requestWith(kmsg.OffsetFetch, 7, fields{"RequireStable": true}),
		transaction: f.request(kmsg.DescribeTransactions, 0),
		members:     f.request(kmsg.ConsumerGroupDescribe, 0),
	}
	e.await(f.request(kmsg.FindCoordinator, 3), `"ErrorCode":0`)
	e.await(f.requestWith(kmsg.FindCoordinator, 3, fields{"CoordinatorType": 1}), `"ErrorCode":0`)
	e.await(e.offsets, `"ErrorCode":0,"Groups"`)
	e.await(e.transaction, `"ErrorCode":105`)
	return e
}

func (e *effects) await(view kmsg.Request, want string) {
	e.Helper()
	err := devcluster.Await(e.ctx, want, func(context.Context) error {
		if text := responseText(e.observer, view); !regexp.MustCompile(want).MatchString(text) {
			return errors.New(text)
		}
		return nil
	})
	if err != nil {
		e.Fatal(err)
	}
}

// expect checks that send leaves the view unchanged while any right is missing, and that it then makes the view match want.
func (e *effects) expect(needs rights, send func(), view kmsg.Request, want string) {
	e.Helper()
	before := responseText(e.observer, view)
	if regexp.MustCompile(want).MatchString(before) {
		e.Fatalf("%s holds before the request: %s", want, before)
	}
	e.eachGrant(needs, func(rights, bool) {
		if now := responseText(e.observer, view); now != before { // a round trip to the quorum after the last denial
			e.Fatalf("a denied request changed\n%s to\n%s", before, now)
		}
		send()
	})
	e.await(view, want)
}

func rightsOf(key kmsg.Key) rights {
	for _, row := range required {
		if slices.Contains(row.keys, key) {
			return row.rights
		}
	}
	return nil
}

func (e *effects) kafka(key kmsg.Key, version int16, given fields, view kmsg.Request, want string) (response kmsg.Response) {
	e.Helper()
	e.covered = append(e.covered, key)
	e.expect(rightsOf(key), func() {
		response = must(ringlogtest.Exchange[kmsg.Response](e.alice, e.requestWith(key, version, given)))
		e.Logf("%s: %+v", key.Name(), response)
	}, view, want)
	return response
}

// native needs the rights of the Kafka API like.
func (e *effects) native(kind wire.Kind, like kmsg.Key, request wire.Message, view kmsg.Request, want string) (body []byte) {
	e.Helper()
	e.expect(rightsOf(like), func() {
		_, body = e.nativeCall(e.as("alice"), kind, request)
		e.Logf("kind %d: %q", kind, body)
	}, view, want)
	return body
}

// batchOf returns one record, which is transactional if there is a producer.
func batchOf(producer *wire.Producer) []byte {
	var b record.Builder
	if b.Reset(record.BuilderOptions{}); producer != nil {
		b.Reset(record.BuilderOptions{Idempotent: true, Transactional: true, ProducerID: producer.ID, ProducerEpoch: producer.Epoch})
	}
	b.Append(time.Now().UnixMilli(), nil, []byte("x"))
	return must(b.Build())
}

func TestOnlyAllowedKafkaRequestsHaveAnEffect(t *testing.T) {
	t.Parallel()
	e := startEffects(t)
	e.changeTransactions()
	e.changeStreamsGroups()
	e.changeShareGroups()
	e.changeGroups()
	e.changeAccess()
	e.changeTopics()
	e.covered = append(e.covered, finalizeUpgrade(t), moveToAnotherDisk(t), unregisterController(t))
	readOnly := regexp.MustCompile(`Describe|List|Fetch|FindCoordinator|OffsetForLeaderEpoch`)
	for _, row := range required {
		for _, key := range row.keys {
			inCluster := slices.ContainsFunc(clusterChanges, func(c clusterChange) bool { return c.key == key })
			if rightsOf(key) != nil && !readOnly.MatchString(key.Name()) && !slices.Contains(e.covered, key) && !inCluster {
				t.Errorf("the effect of %s is not tested", key.Name())
			}
		}
	}
}

func moveToAnotherDisk(t *testing.T) (covered kmsg.Key) {
	first, second := t.TempDir(), t.TempDir()
	f := start(t, "data-dir="+first+","+second, "cordoned.log.dirs="+second)
	alice, observer := must(f.dial(f.sasl, f.as("alice"))), must(f.dial(f.sasl, f.as("admin")))
	must(kadm.NewClient(f.admin).AlterBrokerConfigs(f.ctx, []kadm.AlterConfig{{Name: "cordoned.log.dirs", Value: &first}}, 1))
	onSecond := regexp.MustCompile(regexp.QuoteMeta(second) + `","Topics":\[`)
	view := &kmsg.DescribeLogDirsRequest{Version: 3}
	request := f.requestWith(kmsg.AlterReplicaLogDirs, 2, fields{"Dir": second})
	f.eachGrant(rightsOf(kmsg.AlterReplicaLogDirs), func(granted rights, wantDenied bool) {
		response := responseText(alice, request)
		if onSecond.MatchString(responseText(observer, view)) == wantDenied {
			t.Fatalf("with %v: moving is %t after %s", granted, wantDenied, response)
		}
	})
	return kmsg.AlterReplicaLogDirs
}

// finalizeUpgrade starts from the data of a release, because a new broker is already at the highest feature level.
func finalizeUpgrade(t *testing.T) (covered kmsg.Key) {
	dir := t.TempDir()
	must(exec.Command("tar", "-xzof", "../../test/releasetest/testdata/616ddf1/stopped.tar.gz", "-C", dir).Output())
	f := start(t, "data-dir="+dir)
	alice, finalized := must(f.dial(f.sasl, f.as("alice"))), fmt.Sprintf(`"Name":%q,"MaxVersionLevel":%d`, adminwire.Level, meta.LevelMax)
	request := f.requestWith(kmsg.UpdateFeatures, 1, fields{"Feature": adminwire.Level, "MaxVersionLevel": meta.LevelMax, "UpgradeType": adminwire.Upgrade, "TimeoutMillis": fiveMinutes})
	f.eachGrant(rightsOf(kmsg.UpdateFeatures), func(granted rights, wantDenied bool) {
		response := responseText(alice, request)
		f.grant(granted) // a round trip to the quorum
		if strings.Contains(responseText(alice, f.request(kmsg.ApiVersions, 3)), finalized) == wantDenied {
			t.Fatalf("with %v: finalized is %t after %s", granted, wantDenied, response)
		}
	})
	return kmsg.UpdateFeatures
}

func (e *effects) changeTransactions() {
	r := e.kafka(kmsg.InitProducerID, 2, fields{"TransactionTimeoutMillis": fiveMinutes}, e.transaction, `"State":"Empty"`).(*kmsg.InitProducerIDResponse)
	given := fields{"ProducerID": r.ProducerID, "ProducerEpoch": r.ProducerEpoch, "Records": batchOf(&wire.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch}), "Offset": 7, "Commit": true}
	e.kafka(kmsg.AddOffsetsToTxn, 3, given, e.transaction, `"State":"Ongoing"`)
	e.kafka(kmsg.AddPartitionsToTxn, 3, given, e.transaction, `"Topic":"payroll"`)
	e.kafka(kmsg.Produce, 9, given, e.logEnd, `"Offset":1,`)
	e.kafka(kmsg.TxnOffsetCommit, 2, given, e.offsets, `"ErrorCode":88`) // UNSTABLE_OFFSET_COMMIT
	e.kafka(kmsg.WriteTxnMarkers, 1, given, e.logEnd, `"Offset":2,`)
	e.kafka(kmsg.EndTxn, 3, given, e.transaction, `"State":"CompleteCommit"`)
	e.await(e.offsets, `"Offset":7,`)
}

func (e *effects) changeGroups() {
	classic := e.request(kmsg.DescribeGroups, 0)
	e.kafka(kmsg.OffsetDelete, 0, nil, e.offsets, `"Offset":-1,`)
	e.kafka(kmsg.OffsetCommit, 6, fields{"MemberID": nil, "Offset": 9}, e.offsets, `"Offset":9,`)
	join := fields{"MemberID": nil, "SessionTimeoutMillis": fiveMinutes, "RebalanceTimeoutMillis": fiveMinutes}
	r := e.kafka(kmsg.JoinGroup, 3, join, classic, `"State":"CompletingRebalance"`).(*kmsg.JoinGroupResponse)
	member := fields{"MemberID": r.MemberID, "Generation": r.Generation}
	e.kafka(kmsg.SyncGroup, 2, member, classic, `"State":"Stable"`)
	if r := must(ringlogtest.Exchange[*kmsg.HeartbeatResponse](e.alice, e.requestWith(kmsg.Heartbeat, 2, member))); r.ErrorCode != 0 {
		e.Errorf("allowed heartbeat: %+v", r)
	}
	e.kafka(kmsg.LeaveGroup, 2, member, classic, `"State":"Empty"`)

	// The effect of a heartbeat is that the member does not expire.
	e.grant(rights{group: meta.OpDescribe})
	join["SessionTimeoutMillis"], e.covered = 500, append(e.covered, kmsg.Heartbeat)
	r = must(ringlogtest.Exchange[*kmsg.JoinGroupResponse](e.observer, e.requestWith(kmsg.JoinGroup, 3, join)))
	check(kerr.ErrorForCode(r.ErrorCode))
	member = fields{"MemberID": r.MemberID, "Generation": r.Generation}
	responseText(e.observer, e.requestWith(kmsg.SyncGroup, 2, member))
	for !strings.Contains(responseText(e.observer, classic), `"State":"Empty"`) {
		responseText(e.alice, e.requestWith(kmsg.Heartbeat, 2, member))
		check(pacing.Sleep(e.ctx, 20*time.Millisecond))
	}

	e.kafka(kmsg.DeleteGroups, 1, nil, classic, `"State":"Dead"`)
	e.kafka(kmsg.ConsumerGroupHeartbeat, 1, fields{"ServerAssignor": nil, "SubscribedTopicRegex": nil, "RebalanceTimeoutMillis": fiveMinutes,
		"Topics": []kmsg.ConsumerGroupHeartbeatRequestTopic{}}, e.members, `"MemberID":"payroll"`)
}

func (e *effects) changeAccess() {
	acl := fields{"Principal": "User:bob", "Host": "*", "ResourcePatternType": kmsg.ACLResourcePatternTypeLiteral, "Operation": kmsg.ACLOperationRead, "PermissionType": kmsg.ACLPermissionTypeAllow}
	e.kafka(kmsg.CreateACLs, 2, acl, e.requestWith(kmsg.DescribeACLs, 2, acl), `User:bob`)
	e.kafka(kmsg.DeleteACLs, 2, acl, e.requestWith(kmsg.DescribeACLs, 2, acl), `"Resources":null`)
	e.kafka(kmsg.AlterClientQuotas, 1, fields{"Type": "user", "Key": "producer_byte_rate", "Value": 123}, new(kmsg.DescribeClientQuotasRequest), `"Value":123`)
	e.kafka(kmsg.AlterUserSCRAMCredentials, 0, fields{"Deletions": nil, "Mechanism": 1, "Iterations": 5000, "SaltedPassword": make([]byte, 32)},
		e.request(kmsg.DescribeUserSCRAMCredentials, 0), `"Iterations":5000`)
}

func (e *effects) changeTopics() {
	retention := e.requestWith(kmsg.DescribeConfigs, 1, fields{"ConfigNames": "retention.ms"})
	e.kafka(kmsg.AlterConfigs, 1, fields{"Name": "retention.ms", "Value": "11111111"}, retention, `11111111`)
	e.kafka(kmsg.IncrementalAlterConfigs, 1, fields{"Name": "retention.ms", "Value": "22222222"}, retention, `22222222`)
	e.kafka(kmsg.DeleteRecords, 1, fields{"Offset": 1}, e.requestWith(kmsg.ListOffsets, 2, fields{"Timestamp": -2}), `"Offset":1,`)
	e.kafka(kmsg.CreatePartitions, 1, fields{"Count": 2, "Assignment": nil}, e.topics, `"Partition":1,`)
	e.kafka(kmsg.DeleteTopics, 6, fields{"Topic": nil}, e.topics, `"ErrorCode":3,`)
	e.kafka(kmsg.CreateTopics, 5, fields{"NumPartitions": 1, "ReplicationFactor": 1, "ReplicaAssignment": nil, "Configs": nil}, e.topics, `"Partition":0,`)
	e.kafka(kmsg.DeleteTopics, 3, nil, e.topics, `"ErrorCode":3,`)
	e.covered = append(e.covered, kmsg.Metadata)
	e.expect(rights{topic: meta.OpAll}, func() { responseText(e.alice, e.request(kmsg.Metadata, 1)) }, e.topics, `"Partition":0,`) // automatic creation
}

func TestOnlyAllowedNativeRequestsHaveAnEffect(t *testing.T) {
	t.Parallel()
	e := startEffects(t)
	partition, transaction := wire.Partition{Topic: e.topicID}, wire.Transaction{TransactionalID: name}
	at := func(offset int64) *wire.GroupOffsets {
		return &wire.GroupOffsets{Member: wire.Member{Group: name, Epoch: -1}, Positions: []wire.Position{{Partition: partition, Offset: offset}}}
	}
	e.native(wire.KindCommit, kmsg.OffsetCommit, at(5), e.offsets, `"Offset":5,`)
	if denials := e.metric("denials"); denials != 2 {
		t.Errorf("%v denials were counted, want 2", denials)
	}
	body := e.native(wire.KindInitProducer, kmsg.InitProducerID, &wire.InitProducer{TransactionalID: name, TimeoutMillis: fiveMinutes}, e.transaction, `"State":"Empty"`)
	check(new(wire.Codec).Decode(body, &transaction.Producer))
	e.native(wire.KindProduce, kmsg.Produce, &wire.Produce{Partition: partition, Acks: -1, TransactionalID: name, Batch: batchOf(&transaction.Producer)}, e.logEnd, `"Offset":1,`)
	e.native(wire.KindTxnCommit, kmsg.TxnOffsetCommit, &wire.TxnCommit{Transaction: transaction, Offsets: *at(7)}, e.offsets, `"ErrorCode":88`)
	e.native(wire.KindEndTxn, kmsg.EndTxn, &wire.EndTxn{Transaction: transaction, Commit: 1}, e.transaction, `"State":"CompleteCommit"`)
	join := &wire.Heartbeat{Member: wire.Member{Group: name, ID: "m"}, RebalanceTimeoutMillis: fiveMinutes, Topics: []string{name}}
	e.native(wire.KindHeartbeat, kmsg.ConsumerGroupHeartbeat, join, e.members, `"MemberID":"m"`)
	for onDemand := range uint8(2) {
		must(kadm.NewClient(e.admin).DeleteTopic(e.ctx, name))
		e.native(wire.KindCreateTopic, kmsg.CreateTopics, &wire.CreateTopic{Name: name, OnDemand: onDemand, Partitions: 1, ReplicationFactor: 1}, e.topics, `"Partition":0,`)
	}
}
