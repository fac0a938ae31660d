package kafka

import (
	"bytes"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker/brokertest"
	"ringlog/group/queuetag"
	"ringlog/meta"
	"ringlog/record"
)

type shareAckBatch = kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch

// shareScene has the share group "workers" at the start of "jobs", which has four records.
type shareScene struct {
	*scene
	t     *testing.T
	topic meta.TopicID
}

func newShareScene(t *testing.T) shareScene {
	h := startHouse(t) // share groups need the positions of a real log
	s := shareScene{scene: &scene{client: newClient(t, h.protocol), broker: h.broker, protocol: h.protocol}, t: t}
	t.Cleanup(func() { s.session.Closed(net.ErrClosed) })
	s.topic = brokertest.CreateTopic(t, s.broker, "jobs", 1, nil).ID
	ask[*kmsg.ProduceResponse](s.client, produceRequest(9, "jobs", s.topic, batch(record.CodecNone, "a", "b", "c", "d")))
	ask[*kmsg.FindCoordinatorResponse](s.client, &kmsg.FindCoordinatorRequest{CoordinatorKey: "workers"})
	s.expect("reset", s.reset().ErrorCode, nil)
	return s
}

func (s shareScene) expect(what string, code int16, want error) {
	s.t.Helper()
	if got := kerr.ErrorForCode(code); got != want {
		s.t.Fatalf("%s: %v, want %v", what, got, want)
	}
}

func (s shareScene) reset() *kmsg.AlterShareGroupOffsetsResponse {
	return ask[*kmsg.AlterShareGroupOffsetsResponse](s.client, &kmsg.AlterShareGroupOffsetsRequest{GroupID: "workers",
		Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "jobs", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}, {Partition: 7}}}}})
}

func (s shareScene) fetchRequest(version int16, member string, epoch int32, acks ...shareAckBatch) *kmsg.ShareFetchRequest {
	return &kmsg.ShareFetchRequest{Version: version, GroupID: new("workers"), MemberID: &member, ShareSessionEpoch: epoch, MaxRecords: 10, MaxBytes: 1 << 20,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: s.topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{{AcknowledgementBatches: acks}}}}}
}

// acquire waits for records and checks the first range.
func (s shareScene) acquire(c *client, request *kmsg.ShareFetchRequest, first, last int64, count int16) {
	s.t.Helper()
	request.MaxWaitMillis = 600_000
	response := ask[*kmsg.ShareFetchResponse](c, request)
	s.expect("fetch", response.ErrorCode, nil)
	p := response.Topics[0].Partitions[0]
	s.expect("acknowledgement", p.AcknowledgeErrorCode, nil)
	if got := p.AcquiredRecords; len(got) != 1 || got[0].FirstOffset != first || got[0].LastOffset != last || got[0].DeliveryCount != count ||
		record.Check(p.Records) != nil || response.AcquisitionLockTimeoutMillis != 30_000 {
		s.t.Fatalf("want offsets %d to %d with count %d: %+v", first, last, count, response)
	}
}

func (s shareScene) acknowledge(version int16, epoch int32, renew bool, offset int64, kind int8) *kmsg.ShareAcknowledgeResponse {
	batches := []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{kind}}}
	return ask[*kmsg.ShareAcknowledgeResponse](s.client, &kmsg.ShareAcknowledgeRequest{Version: version, GroupID: new("workers"), MemberID: new("a"), ShareSessionEpoch: epoch,
		IsRenewAck: renew, Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: s.topic, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{AcknowledgementBatches: batches}}}}})
}

func TestShareFetchAndAcknowledgeInEveryVersion(t *testing.T) {
	for version := int16(1); version <= 2; version++ {
		s := newShareScene(t)
		s.acquire(s.client, s.fetchRequest(version, "a", 0), 0, 3, 1)
		s.acquire(s.client, s.fetchRequest(version, "a", 1, shareAckBatch{LastOffset: 3, AcknowledgeTypes: []int8{1, 3, 2, 2}}), 2, 3, 2)
		s.expect("finished record", s.acknowledge(version, 2, false, 0, 1).Topics[0].Partitions[0].ErrorCode, kerr.InvalidRecordState)
		s.expect("renewal without its flag", s.acknowledge(version, 3, false, 2, 4).Topics[0].Partitions[0].ErrorCode, kerr.InvalidRequest)
		s.expect("close", s.acknowledge(version, -1, false, 2, 1).Topics[0].Partitions[0].ErrorCode, nil)
		s.acquire(s.client, s.fetchRequest(version, "b", 0), 3, 3, 3)

		request := s.fetchRequest(version, "b", 1)
		s.send(request)
		body := s.next(request)
		if empty := decode(t, request, body).(*kmsg.ShareFetchResponse); !bytes.Equal(empty.AppendTo(nil), body) || empty.Topics[0].Partitions[0].Records == nil {
			t.Fatalf("an empty response must have empty records: %+v", empty)
		}
		described := ask[*kmsg.DescribeShareGroupOffsetsResponse](s.client, &kmsg.DescribeShareGroupOffsetsRequest{Version: version - 1,
			Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "workers"}}})
		if p := described.Groups[0].Topics[0].Partitions[0]; p.StartOffset != 3 || version == 2 && p.Lag != 1 {
			t.Fatalf("%+v", p)
		}
	}
}

func TestShareSessionErrors(t *testing.T) {
	s := newShareScene(t)
	fetch := func(request *kmsg.ShareFetchRequest) *kmsg.ShareFetchResponse {
		return ask[*kmsg.ShareFetchResponse](s.client, request)
	}
	s.expect("no session", fetch(s.fetchRequest(2, "a", 1)).ErrorCode, kerr.ShareSessionNotFound)
	s.expect("no member", fetch(s.fetchRequest(2, "", 0)).ErrorCode, kerr.InvalidRequest)
	s.expect("opening acknowledgement", fetch(s.fetchRequest(2, "a", 0, shareAckBatch{AcknowledgeTypes: []int8{1}})).ErrorCode, kerr.InvalidRequest)
	exact := s.fetchRequest(2, "a", 0)
	exact.MaxRecords, exact.ShareAcquireMode = 2, shareAcquireExact
	s.acquire(s.client, exact, 0, 1, 1)
	s.expect("wrong epoch", fetch(s.fetchRequest(2, "a", 5)).ErrorCode, kerr.InvalidShareSessionEpoch)
	watch := s.fetchRequest(2, "a", 1, shareAckBatch{AcknowledgeTypes: []int8{1}}) // a watch would drop that acknowledgement
	queuetag.Set(&watch.UnknownTags, queuetag.Watch{Partitions: []queuetag.PartitionID{{Topic: s.topic}}})
	s.expect("watch within a session", fetch(watch).ErrorCode, kerr.InvalidRequest)
	s.expect("opening ShareAcknowledge", s.acknowledge(2, 0, false, 0, 1).ErrorCode, kerr.InvalidShareSessionEpoch)
	s.expect("renewal", s.acknowledge(2, 1, true, 0, 4).Topics[0].Partitions[0].ErrorCode, nil)
	renew := s.fetchRequest(2, "a", 2, shareAckBatch{AcknowledgeTypes: []int8{4}})
	renew.IsRenewAck = true
	s.expect("renewal that fetches", fetch(renew).ErrorCode, kerr.InvalidRequest)
	for i, malformed := range []shareAckBatch{{}, {LastOffset: 2, AcknowledgeTypes: []int8{1, 1}}, {FirstOffset: 1, AcknowledgeTypes: []int8{1}}, {AcknowledgeTypes: []int8{9}}} {
		s.expect("malformed batch", fetch(s.fetchRequest(2, "a", int32(2+i), malformed)).Topics[0].Partitions[0].AcknowledgeErrorCode, kerr.InvalidRequest)
	}
	unknown := s.fetchRequest(2, "b", 0)
	unknown.Topics[0].TopicID = [16]byte{9}
	s.expect("unknown topic", fetch(unknown).Topics[0].Partitions[0].ErrorCode, kerr.UnknownTopicID)
	for p := range int32(2 * shareUnknownPartitionsMax) {
		unknown.Topics[0].Partitions = append(unknown.Topics[0].Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: p})
	}
	if s.expect("too many partitions", fetch(unknown).ErrorCode, kerr.InvalidRequest); s.broker.Queues().Metrics().Sessions != 1 {
		t.Fatalf("%+v", s.broker.Queues().Metrics())
	}
}

func TestClosedConnectionReleasesItsLocks(t *testing.T) {
	s := newShareScene(t)
	other := newClient(t, s.protocol)
	s.acquire(other, s.fetchRequest(2, "a", 0), 0, 3, 1)
	other.session.Closed(net.ErrClosed)
	s.acquire(s.client, s.fetchRequest(2, "b", 0), 0, 3, 2)
	if got := s.broker.Queues().Metrics(); got.Expired != 0 || got.Sessions != 1 {
		t.Fatalf("%+v", got)
	}
}

func TestShareGroupAdministration(t *testing.T) {
	s := newShareScene(t)
	s.expect("unknown partition", s.reset().Topics[0].Partitions[1].ErrorCode, kerr.UnknownTopicOrPartition)
	beat := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "workers", MemberID: "a", SubscribedTopicNames: []string{"jobs"}}
	if joined := ask[*kmsg.ShareGroupHeartbeatResponse](s.client, beat); joined.Assignment.TopicPartitions[0].TopicID != s.topic || joined.HeartbeatIntervalMillis != 5000 {
		t.Fatalf("%+v", joined)
	}
	described := ask[*kmsg.ShareGroupDescribeResponse](s.client, &kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: []string{"workers", "other"}}).Groups
	if s.expect("unknown group", described[1].ErrorCode, kerr.GroupIDNotFound); described[0].GroupState != "Stable" || described[0].Members[0].Assignment.TopicPartitions[0].Topic != "jobs" {
		t.Fatalf("%+v", described[0])
	}
	remove := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "workers", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "jobs"}}}
	s.expect("reset with a member", s.reset().ErrorCode, kerr.NonEmptyGroup)
	s.expect("deletion with a member", ask[*kmsg.DeleteShareGroupOffsetsResponse](s.client, remove).ErrorCode, kerr.NonEmptyGroup)
	beat.MemberEpoch = -1
	s.expect("leave", ask[*kmsg.ShareGroupHeartbeatResponse](s.client, beat).ErrorCode, nil)
	s.expect("deletion", ask[*kmsg.DeleteShareGroupOffsetsResponse](s.client, remove).Topics[0].ErrorCode, nil)
	s.expect("second deletion", ask[*kmsg.DeleteShareGroupOffsetsResponse](s.client, remove).Topics[0].ErrorCode, kerr.UnknownTopicOrPartition)
	s.expect("fetch after the deletion", ask[*kmsg.ShareFetchResponse](s.client, func() kmsg.Request {
		request := s.fetchRequest(2, "a", 0)
		request.MaxWaitMillis = 600_000
		return request
	}()).Topics[0].Partitions[0].ErrorCode, kerr.GroupIDNotFound)
}

func TestOneConnectionCannotTakeAllShareSessions(t *testing.T) {
	s := newShareScene(t)
	fetch := func(member rune, epoch int32) int16 {
		request := s.fetchRequest(2, string(member), epoch)
		request.Topics = nil
		return ask[*kmsg.ShareFetchResponse](s.client, request).ErrorCode
	}
	for member := 'a'; member <= 'z'; member++ {
		s.expect("open", fetch(member, 0), nil)
	}
	s.expect("newest session", fetch('z', 1), nil)
	s.expect("oldest session", fetch('a', 1), kerr.ShareSessionNotFound)
	if got := s.broker.Queues().Metrics().Sessions; got != shareSessionsPerConnection {
		t.Fatalf("%d sessions", got)
	}
}
