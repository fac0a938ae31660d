package blackbox

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/record"
	"ringlog/test/kit/ringlogtest"
)

// newStage starts a broker of the test's own, with settings as "name=value".
func newStage(t *testing.T, settings ...string) *stage {
	var flags []string
	for _, setting := range settings {
		flags = append(flags, "--set", setting)
	}
	return &stage{T: t, topic: "orders", broker: ringlogtest.Start(t, ringlogtest.Options{Flags: flags})}
}

func expect[T comparable](s *stage, what string, got, want T) {
	s.Helper()
	if got != want {
		s.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// fill creates the topic with one partition and so many batches of one record.
func (s *stage) fill(count int, configs ...string) (*connection, [16]byte) {
	id, c := s.create(1, configs...), s.dial()
	for range count {
		c.mustProduce(9, batchOf(record.BuilderOptions{}, 1))
	}
	return c, id
}

// commit commits an offset of partition 0 for the group that is named like the topic.
func (c *connection) commit(version int16, offset int64) {
	ask[*kmsg.FindCoordinatorResponse](c, 1, &kmsg.FindCoordinatorRequest{CoordinatorKey: c.s.topic})
	request := &kmsg.OffsetCommitRequest{Group: c.s.topic, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: c.s.topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, Timestamp: -1}}}}}
	c.s.await("the commit succeeds", func() bool {
		return ask[*kmsg.OffsetCommitResponse](c, version, request).Topics[0].Partitions[0].ErrorCode == 0
	})
}

func TestKafkaParity(t *testing.T) {
	t.Parallel()
	broker := newStage(t, "log.retention.check.interval.ms=50").broker
	for name, scenario := range map[string]func(*stage){
		"duplicate-deletions": duplicateDeletions, "duplicate-reads": duplicateReads, "config-names": configNames,
		"timestamp-bit": timestampBit, "truncated-batches": truncatedBatches, "negative-epoch": negativeEpoch,
		"deleted-under-session": deletedUnderSession, "metadata-topic": metadataTopic, "commit-v1": commitV1,
		"min-bytes": minBytesOnBacklog, "topic-configs": topicConfigs, "compression-levels": compressionLevels,
		"retention-by-record": retentionByRecord, "lag-timestamps": lagTimestamps,
	} {
		t.Run(name, func(t *testing.T) { scenario(&stage{T: t, broker: broker, topic: name}) })
	}
}

func duplicateDeletions(s *stage) {
	c, id := s.fill(4)
	for _, again := range []kmsg.DeleteTopicsRequestTopic{{Topic: &s.topic}, {TopicID: id}} {
		got := ask[*kmsg.DeleteTopicsResponse](c, 6, &kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &s.topic}, again}})
		expect(s, "entries", len(got.Topics), 1)
		expect(s, "code", got.Topics[0].ErrorCode, kerr.InvalidRequest.Code)
	}
	ask[*kmsg.DeleteRecordsResponse](c, 2, &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: s.topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 3}, {Offset: 1}}}}})
	expect(s, "log start", c.listOffset(7, s.topic, earliest).Offset, 1)
}

func duplicateReads(s *stage) {
	c, id := s.fill(2)
	request := fetchRequest(s.topic, id, 0)
	request.Topics = append(request.Topics, fetchRequest(s.topic, id, 1).Topics...)
	fetched := ask[*kmsg.FetchResponse](c, 12, request).Topics
	expect(s, "Fetch entries", len(fetched)*len(fetched[0].Partitions), 1)
	expect(s, "first offset", batches(fetched[0].Partitions[0].RecordBatches)[0].BaseOffset(), 1)

	listed := ask[*kmsg.ListOffsetsResponse](c, 3, &kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: s.topic, Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, 2)}}}).Topics[0].Partitions
	expect(s, "ListOffsets entries", len(listed), 1)
	expect(s, "ListOffsets code", listed[0].ErrorCode, kerr.InvalidRequest.Code)

	c.commit(8, 1)
	groups := ask[*kmsg.OffsetFetchResponse](c, 8, &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{
		{Group: s.topic, Topics: []kmsg.OffsetFetchRequestGroupTopic{}}, {Group: s.topic}}}).Groups
	expect(s, "OffsetFetch topics", len(groups[0].Topics), 1)
}

func configNames(s *stage) {
	c, _ := s.fill(0)
	described := func(lists ...[]string) int {
		var request kmsg.DescribeConfigsRequest
		for _, names := range lists {
			request.Resources = append(request.Resources, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: s.topic, ConfigNames: names})
		}
		return len(ask[*kmsg.DescribeConfigsResponse](c, 4, &request).Resources[0].Configs)
	}
	expect(s, "empty list", described([]string{}), described(nil))
	expect(s, "named twice", described([]string{"retention.ms"}, []string{"segment.ms"}), 2)
}

func timestampBit(s *stage) {
	c, _ := s.fill(0)
	c.mustProduce(9, batchAt(record.BuilderOptions{LogAppendTimeMillis: 9000}, 5000))
	stored := batches(c.fetch(12, 0).RecordBatches)[0]
	expect(s, "checksum", stored.Check(), nil)
	expect(s, "LogAppendTime", stored.LogAppendTime(), false)
	expect(s, "timestamp", stored.MaxTimestamp(), 5000)
}

func truncatedBatches(s *stage) {
	c, _ := s.fill(0)
	whole := batchSized(100)
	long := bytes.Clone(whole)
	binary.BigEndian.PutUint32(long[lengthAt:], 1<<30)
	for _, batch := range [][]byte{whole[:5], whole[:recordsAt], whole[:len(whole)-1], long} {
		expect(s, fmt.Sprint(len(batch), " bytes"), c.produce(9, batch).ErrorCode, kerr.InvalidRecord.Code)
	}
}

func negativeEpoch(s *stage) {
	c, id := s.fill(1)
	request := fetchRequest(s.topic, id, 0)
	request.Topics[0].Partitions[0].CurrentLeaderEpoch = -2
	expect(s, "code", ask[*kmsg.FetchResponse](c, 9, request).Topics[0].Partitions[0].ErrorCode, 0)
}

func deletedUnderSession(s *stage) {
	c, id := s.fill(0)
	request := fetchRequest("", id, 0)
	next := func() int16 {
		request.SessionEpoch++
		response := ask[*kmsg.FetchResponse](c, 13, request)
		request.SessionID = response.SessionID
		return response.Topics[0].Partitions[0].ErrorCode
	}
	expect(s, "before", next(), 0)
	ask[*kmsg.DeleteTopicsResponse](c, 5, &kmsg.DeleteTopicsRequest{TopicNames: []string{s.topic}})
	expect(s, "deleted", next(), kerr.UnknownTopicOrPartition.Code)
	s.create(1)
	expect(s, "created again", next(), kerr.InconsistentTopicID.Code)
	request.SessionEpoch = -1
	expect(s, "full fetch", next(), kerr.UnknownTopicID.Code)
}

func metadataTopic(s *stage) {
	const name = "__cluster_metadata"
	c := s.dial()
	created := ask[*kmsg.CreateTopicsResponse](c, 4, &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{
		{Topic: name, NumPartitions: 1, ReplicationFactor: 1}}})
	expect(s, "code", created.Topics[0].ErrorCode, kerr.InvalidRequest.Code)
	leader := ask[*kmsg.DescribeQuorumResponse](c, 2, &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{
		{Topic: name, Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}}).Topics[0].Partitions[0].CurrentVoters[0]
	expect(s, "timestamps are set", leader.LastFetchTimestamp > 0 && leader.LastCaughtUpTimestamp > 0, true)
}

func commitV1(s *stage) {
	c, _ := s.fill(2)
	c.commit(1, 2)
	expect(s, "offset", ask[*kmsg.OffsetFetchResponse](c, 2, &kmsg.OffsetFetchRequest{Group: s.topic}).Topics[0].Partitions[0].Offset, 2)
}

func minBytesOnBacklog(s *stage) {
	c, id := s.fill(0)
	for range 4 {
		c.mustProduce(9, batchSized(300_000))
	}
	request := fetchRequest(s.topic, id, 0)
	request.MinBytes, request.Topics[0].Partitions[0].PartitionMaxBytes = 1<<20, 1<<20
	request.MaxWaitMillis = 2 * int32(patience.Milliseconds())
	expect(s, "batches", len(batches(ask[*kmsg.FetchResponse](c, 12, request).Topics[0].Partitions[0].RecordBatches)), 3)
}

func topicConfigs(s *stage) {
	c, _ := s.fill(1, strings.Fields(`unclean.leader.election.enable=true local.retention.ms=1000 local.retention.bytes=1000
		leader.replication.throttled.replicas=* follower.replication.throttled.replicas=0:1, cleanup.policy=delete,delete
		remote.log.copy.disable=true remote.log.delete.on.disable=true remote.copy.lag.ms=5 remote.copy.lag.bytes=5
		errors.deadletterqueue.group.enable=true max.decompressed.message.bytes=5`)...)
	expect(s, "record above the limit", c.produce(9, batchOf(record.BuilderOptions{Codec: record.CodecGzip}, 1)).ErrorCode, kerr.InvalidRecord.Code)
}

func compressionLevels(s *stage) {
	random, text := rand.New(rand.NewPCG(1, 1)), []byte{}
	for range 5000 {
		text = fmt.Appendf(text, "order %d of customer %d, ", 7919*random.IntN(300), 104729*random.IntN(300))
	}
	for codec, levels := range map[string][2]int{"gzip": {1, 9}, "lz4": {9, 17}, "zstd": {1, 19}} {
		var sizes [2]int
		for i, level := range levels {
			s.topic = fmt.Sprint(codec, level)
			c, _ := s.fill(0, "compression.type="+codec, fmt.Sprintf("compression.%s.level=%d", codec, level))
			c.mustProduce(9, keyed(record.BuilderOptions{}, "key", string(text)))
			sizes[i] = len(c.fetch(12, 0).RecordBatches)
		}
		expect(s, fmt.Sprint(codec, " sizes ", sizes, " fall"), sizes[1] < sizes[0], true)
	}
}

func monthAgo() int64 { return time.Now().AddDate(0, 0, -30).UnixMilli() }

func retentionByRecord(s *stage) {
	for _, rule := range []string{"append", "record"} {
		s.topic = "by-" + rule
		c, _ := s.fill(0, "ringlog.retention.timestamp="+rule)
		c.mustProduce(9, batchAt(record.BuilderOptions{}, monthAgo()))
	}
	c := s.dial()
	s.await("old records are deleted", func() bool { return c.listOffset(7, "by-record", earliest).Offset == 1 })
	expect(s, "log start by append time", c.listOffset(7, "by-append", earliest).Offset, 0)
}

func lagTimestamps(s *stage) {
	for _, one := range []struct {
		timestamp int64
		configs   []string
		level     string
	}{{-1, nil, "none"}, {monthAgo(), nil, "none"}, {monthAgo(), []string{"ringlog.retention.timestamp=record", "retention.ms=2800000000"}, "critical"}} {
		s.topic += "x"
		c, _ := s.fill(0, one.configs...)
		c.mustProduce(9, batchAt(record.BuilderOptions{}, one.timestamp))
		c.commit(8, 0)
		output, err := exec.Command(ringlogtest.Binary(s), "lag", s.topic, "--json", "-i", "1ms", "--brokers", s.broker.Address, "--admin", s.broker.AdminAddress).Output()
		expect(s, "lag", err, nil)
		var rows []struct {
			Level   string
			Seconds *float64 `json:"lag_seconds"`
		}
		expect(s, "output", json.Unmarshal(output, &rows), nil)
		expect(s, "level", rows[0].Level, one.level)
		expect(s, "seconds are known", rows[0].Seconds != nil, one.timestamp >= 0)
	}
}

func TestLogStartHasItsLeaderEpoch(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	c, _ := s.fill(1)
	for range 2 {
		s.broker.Stop()
		s.broker.Restart()
		c = s.dial()
		c.mustProduce(9, batchSized(1))
	}
	for start := range int64(3) {
		ask[*kmsg.DeleteRecordsResponse](c, 2, &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: s.topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: start}}}}})
		for _, timestamp := range []int64{earliest, -4} {
			expect(s, "epoch", c.listOffset(8, s.topic, timestamp).LeaderEpoch, batches(c.fetch(12, start).RecordBatches)[0].LeaderEpoch())
		}
	}
}
