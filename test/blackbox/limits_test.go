package blackbox

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/record"
	"ringlog/test/kit/testenv"
)

// produceToAll appends the batch to each of the first partitions in one request.
func (c *connection) produceToAll(partitions int32, batch []byte) []kmsg.ProduceResponseTopicPartition {
	request := produceRequest(c.s.topic, [16]byte{}, 0, batch)
	for n := int32(1); n < partitions; n++ {
		request.Topics[0].Partitions = append(request.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: n, Records: batch})
	}
	return ask[*kmsg.ProduceResponse](c, 9, request).Topics[0].Partitions
}

func (c *connection) mustProduceToAll(partitions int32, batch []byte) {
	c.s.Helper()
	for _, p := range c.produceToAll(partitions, batch) {
		expect(c.s, "produce", kerr.ErrorForCode(p.ErrorCode), nil)
	}
}

func TestLateFirstRequestIsServed(t *testing.T) {
	t.Parallel()
	s := newStage(t, testenv.Volume([]string{"ringlog.connections.stall.timeout.ms=20"}, nil)...)
	c := s.dial()
	_ = c.socket.SetReadDeadline(time.Now().Add(testenv.Volume(300*time.Millisecond, 40*time.Second)))
	if _, err := c.read(); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("while silent: %v", err)
	}
	_ = c.socket.SetReadDeadline(time.Now().Add(patience))
	c.producerID(4)
}

func TestLimitsSpareOrdinaryClients(t *testing.T) {
	t.Parallel()
	broker := newStage(t, "group.initial.rebalance.delay.ms=0").broker
	for name, scenario := range map[string]func(*stage){
		"connections": manyConnections, "client-id": longClientID, "join": largeJoin, "request": requestAboveBudget, "zstd": zstdWindows,
	} {
		t.Run(name, func(t *testing.T) { scenario(&stage{T: t, broker: broker, topic: name}) })
	}
}

func manyConnections(s *stage) {
	for range 2100 {
		ask[*kmsg.ApiVersionsResponse](s.dial(), 0, &kmsg.ApiVersionsRequest{})
	}
}

func longClientID(s *stage) {
	c, request := s.dial(), &kmsg.ApiVersionsRequest{}
	c.write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(strings.Repeat("x", 5000))).AppendRequest(nil, request, 0))
	expect(s, "code", receive[*kmsg.ApiVersionsResponse](c, request).ErrorCode, 0)
}

func largeJoin(s *stage) {
	c, _ := s.fill(0)
	c.commit(8, 0)
	large := make([]byte, 2_100_000)
	joined := ask[*kmsg.JoinGroupResponse](c, 3, &kmsg.JoinGroupRequest{Group: s.topic, SessionTimeoutMillis: 300_000, RebalanceTimeoutMillis: 300_000,
		ProtocolType: "connect", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "default", Metadata: large}}})
	expect(s, "JoinGroup", joined.ErrorCode, 0)
	synced := ask[*kmsg.SyncGroupResponse](c, 3, &kmsg.SyncGroupRequest{Group: s.topic, Generation: joined.Generation, MemberID: joined.MemberID,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: large}}})
	expect(s, "assignment", len(synced.MemberAssignment), len(large))
}

// The broker has 256 MiB, of which requests get 64.
func requestAboveBudget(s *stage) {
	s.create(100, "max.message.bytes=100000000")
	c := s.dial()
	c.mustProduceToAll(100, batchSized(900_000))
	expect(s, "a batch that memory cannot hold", c.produce(9, batchSized(64<<20)).ErrorCode, kerr.MessageTooLarge.Code)
}

func zstdWindows(s *stage) {
	c, _ := s.fill(0)
	plain := batchSized(1)
	for exponent, want := range map[byte]int16{27: 0, 28: kerr.InvalidRecord.Code} {
		// Magic, frame header, and the header of one raw block.
		batch := append(bytes.Clone(plain[:recordsAt]), 0x28, 0xb5, 0x2f, 0xfd, 0, (exponent-10)<<3, byte(len(plain.Payload()))<<3|1, 0, 0)
		batch[attributesAt+1] = byte(record.CodecZstd)
		expect(s, "code", c.produce(9, seal(append(batch, plain.Payload()...))).ErrorCode, want)
	}
}

func TestBatchLargerThanColdMemoryIsServed(t *testing.T) {
	t.Parallel()
	s := newStage(t, "ringlog.cold.bytes=16MiB")
	c, _ := s.fill(0, "max.message.bytes=30000000")
	batch := batchSized(20 << 20)
	c.mustProduce(9, batch)
	s.broker.Stop()
	s.broker.Restart()
	stalled, request := s.dial(), fetchRequest(s.topic, [16]byte{}, 0)
	stalled.send(12, request) // an unread response must not block other readers
	for _, p := range []kmsg.FetchResponseTopicPartition{s.dial().fetch(12, 0), receive[*kmsg.FetchResponse](stalled, request).Topics[0].Partitions[0]} {
		expect(s, "bytes", len(p.RecordBatches), len(batch))
		expect(s, "checksum", record.Check(p.RecordBatches), nil)
	}
}
