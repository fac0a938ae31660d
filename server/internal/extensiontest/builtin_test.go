package extensiontest

import (
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	wire "ringlog/internal/nativewire"
	"ringlog/record"
	"ringlog/server"
)

// BenchmarkBuiltInProduce sends prepared one-record requests without fsync, so its time and allocations are the
// broker's. The file uses no other of this package, so that it can be copied to an earlier commit.
func BenchmarkBuiltInProduce(b *testing.B) {
	ok := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	s, err := server.Start(b.Context(), server.Config{
		DataDir: b.TempDir(), KafkaAddr: "127.0.0.1:0", NativeAddr: "127.0.0.1:0", AdminAddr: server.AdminOff, MemoryBytes: 256 << 20, Logger: slog.New(slog.DiscardHandler),
	})
	ok(err)
	defer s.Shutdown(context.Background())
	kafka, err := kgo.NewClient(kgo.SeedBrokers(s.Addr().String()))
	ok(err)
	defer kafka.Close()
	admin := kadm.NewClient(kafka)
	topic, err := admin.CreateTopic(b.Context(), 1, 1, map[string]*string{"flush.messages": new("1000000000")}, "t")
	ok(err)
	var builder record.Builder
	builder.Reset(record.BuilderOptions{})
	builder.Append(time.Now().UnixMilli(), nil, make([]byte, 100))
	batch, err := builder.Build()
	ok(err)
	var codec wire.Codec
	sent := int64(0)
	for _, protocol := range []struct {
		name, address  string
		hello, request []byte
		rest           func(header []byte) int
		headerBytes    int
	}{
		{"kafka", s.Addr().String(), nil, kmsg.NewRequestFormatter().AppendRequest(nil, &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 30_000,
			Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}}, 1),
			func(header []byte) int { return int(binary.BigEndian.Uint32(header)) }, 4},
		{"native", s.NativeAddr(), codec.AppendFrame(nil, wire.Header{Kind: wire.KindHello}, &wire.Hello{Magic: wire.Magic, VersionMin: wire.Version, VersionMax: wire.Version}),
			codec.AppendFrame(nil, wire.Header{Kind: wire.KindProduce}, &wire.Produce{Partition: wire.Partition{Topic: topic.ID}, Acks: -1, Batch: batch}),
			func(header []byte) int { h, _ := wire.ParseHeader(header); return h.Length - wire.HeaderBytes }, wire.HeaderBytes},
	} {
		b.Run(protocol.name, func(b *testing.B) {
			conn, err := net.Dial("tcp", protocol.address)
			ok(err)
			defer conn.Close()
			response := make([]byte, 1024)
			exchange := func(request []byte) {
				_, err := conn.Write(request)
				ok(err)
				_, err = io.ReadFull(conn, response[:protocol.headerBytes])
				ok(err)
				_, err = io.ReadFull(conn, response[:protocol.rest(response[:protocol.headerBytes])])
				ok(err)
			}
			if protocol.hello != nil {
				exchange(protocol.hello)
			}
			for b.ReportAllocs(); b.Loop(); sent++ {
				exchange(protocol.request)
			}
		})
	}
	ends, err := admin.ListEndOffsets(b.Context(), "t")
	if ok(err); ends["t"][0].Offset != sent {
		b.Fatalf("%d of %d records were stored", ends["t"][0].Offset, sent)
	}
}
