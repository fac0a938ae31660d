package tiertest

import (
	"encoding/binary"
	"io"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// stallFetch requests one offset and reads only the length of the response. It returns the rest.
func (s *site) stallFetch(offset int64) io.Reader {
	conn, err := net.Dial("tcp", s.brokers[0])
	check(s, err)
	s.Cleanup(func() { conn.Close() })
	deadline, _ := s.ctx.Deadline()
	check(s, conn.SetDeadline(deadline))
	request := &kmsg.FetchRequest{Version: 4, ReplicaID: -1, MaxWaitMillis: 600_000, MinBytes: 1, MaxBytes: 1,
		Topics: []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: offset, PartitionMaxBytes: 1}}}}}
	_, err = conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, request, 0))
	check(s, err)
	var length int32
	check(s, binary.Read(conn, binary.BigEndian, &length))
	return io.LimitReader(conn, int64(length))
}

// Each batch exceeds the socket buffers, and together they exceed the cache.
func TestStalledConsumersHoldNoCacheMemory(t *testing.T) {
	t.Parallel()
	const consumers, batchBytes = 3, 7 << 20
	store := startDirectory(t)
	store.flags = []string{"--set", "ringlog.remote.cache.bytes=16777216"}
	s := startSite(t, store, 1, append(tiered, "max.message.bytes=8000000", "segment.bytes=8388608")...)
	producer := s.client(kgo.ProducerBatchMaxBytes(8_000_000))
	for i := range consumers + 1 {
		check(t, producer.ProduceSync(s.ctx, &kgo.Record{Value: append(make([]byte, batchBytes), byte(i))}).FirstErr())
	}
	s.await("the upload", func() (bool, any) { return s.offset(-4) == consumers, s.offset(-4) })
	var stalled []io.Reader
	for offset := range int64(consumers) {
		stalled = append(stalled, s.stallFetch(offset))
	}
	for offset, rest := range stalled {
		data, err := io.ReadAll(rest)
		check(t, err)
		response := kmsg.FetchResponse{Version: 4}
		check(t, response.ReadFrom(data[4:]))
		got, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &response.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		if len(got.Records) != 1 || got.Records[0].Value[batchBytes] != byte(offset) {
			t.Errorf("offset %d: %d records, or the wrong one: %v", offset, len(got.Records), got.Err)
		}
	}
}
