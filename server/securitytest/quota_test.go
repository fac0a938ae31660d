package securitytest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/client"
	"ringlog/internal/auth/clientauth"
	wire "ringlog/internal/nativewire"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

func TestQuotaRespondsThenMutes(t *testing.T) {
	t.Parallel()
	f := start(t, "allow.everyone.if.no.acl.found=true")
	check(f.admin.ProduceSync(f.ctx, kgo.StringRecord("x")).FirstErr())
	for _, row := range []struct {
		key     string
		request kmsg.Request
	}{
		{"producer_byte_rate", f.request(kmsg.Produce, 9)}, {"consumer_byte_rate", f.request(kmsg.Fetch, 4)},
		{"controller_mutation_rate", createRequest(6, 1, "new")}, {"request_percentage", f.request(kmsg.Metadata, 9)},
	} {
		f.setQuota("user", "ANONYMOUS", row.key, 1e-9)
		conn := must(f.dial(f.open, clientauth.Config{}))
		if text := responseText(conn, row.request); !regexp.MustCompile(`"ThrottleMillis":[1-9]`).MatchString(text) {
			t.Errorf("%s: %s", row.key, text)
		}
		check(conn.SetReadDeadline(time.Now().Add(100 * time.Millisecond)))
		if _, err := ringlogtest.Exchange[kmsg.Response](conn, new(kmsg.ApiVersionsRequest)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s: the connection is not muted: %v", row.key, err)
		}
	}
	f.setQuota("ip", "127.0.0.1", "connection_creation_rate", 1e-9)
	must(f.dial(f.open, clientauth.Config{}))
	if _, err := ringlogtest.Exchange[kmsg.Response](must(f.dial(f.open, clientauth.Config{})), new(kmsg.ApiVersionsRequest)); err == nil {
		t.Error("a connection above the rate was served")
	}
}

func TestFetchOverTheQuotaHasNoPartitions(t *testing.T) {
	t.Parallel()
	f := start(t, "allow.everyone.if.no.acl.found=true")
	check(f.admin.ProduceSync(f.ctx, kgo.StringRecord("x")).FirstErr())
	f.setQuota("user", "ANONYMOUS", "consumer_byte_rate", 1e-9)
	for i, topics := range []int{1, 0} {
		response := must(ringlogtest.Exchange[*kmsg.FetchResponse](must(f.dial(f.open, clientauth.Config{})), f.request(kmsg.Fetch, 11)))
		if len(response.Topics) != topics || response.ThrottleMillis <= 0 || response.ErrorCode != 0 || topics == 0 && response.SessionID != 0 {
			t.Errorf("consumer %d: %+v", i, response)
		}
	}
}

func TestOnlyOneOfTheWaitingConsumersIsServed(t *testing.T) {
	t.Parallel()
	f := start(t, "allow.everyone.if.no.acl.found=true")
	f.setQuota("user", "ANONYMOUS", "consumer_byte_rate", 1e-9)
	const consumers = 4
	served := make(chan int, consumers)
	for range consumers {
		conn := must(f.dial(f.open, clientauth.Config{}))
		fetch := f.requestWith(kmsg.Fetch, 4, fields{"MinBytes": 1, "MaxBytes": 1 << 20, "PartitionMaxBytes": 1 << 20, "MaxWaitMillis": fiveMinutes})
		go func() { served <- len(must(ringlogtest.Exchange[*kmsg.FetchResponse](conn, fetch)).Topics) }()
	}
	// A fetch that arrives after the first response is withheld before its read, with the same result.
	check(f.admin.ProduceSync(f.ctx, kgo.StringRecord("x")).FirstErr())
	total := 0
	for range consumers {
		total += <-served
	}
	if total != 1 {
		t.Errorf("%d consumers got the record", total)
	}
}

func TestNativeQuotas(t *testing.T) {
	t.Parallel()
	f := start(t, "allow.everyone.if.no.acl.found=true", "listener.security.protocol.map=PEER:SSL,ADMIN:SASL_SSL,NATIVE:PLAINTEXT")
	partition := wire.Partition{Topic: f.topicID}
	send := func(quota string, kind wire.Kind, request wire.Message) net.Conn {
		f.setQuota("client-id", quota, quota, 1e-9)
		conn := must(f.dial(f.server.NativeAddr(), clientauth.Config{}))
		check(conn.SetDeadline(time.Now().Add(time.Minute)))
		must(conn.Write(append(nativeHello(quota), nativeFrame(kind, request)...)))
		return conn
	}
	receive := func(conn net.Conn, kinds ...wire.Kind) {
		for len(kinds) > 0 {
			h, body := readNative(conn)
			if h.Code != 0 || h.Kind != wire.KindThrottled && !slices.Contains(kinds, h.Kind) {
				t.Fatalf("got %+v %q, want kinds %v", h, body, kinds)
			}
			kinds = slices.DeleteFunc(kinds, func(kind wire.Kind) bool { return kind == h.Kind })
		}
	}
	// Only Throttled frames may follow. A wrong frame that comes late is missed; a correct broker never fails this.
	expectSilence := func(conn net.Conn) {
		check(conn.SetReadDeadline(time.Now().Add(100 * time.Millisecond)))
		rest, err := io.ReadAll(conn)
		for r := bytes.NewReader(rest); r.Len() > 0; {
			if h, _ := readNative(r); h.Kind != wire.KindThrottled {
				t.Errorf("received %+v while over the quota", h)
			}
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the connection ended: %v", err)
		}
	}
	for _, row := range []struct {
		quota   string
		kind    wire.Kind
		request wire.Message
	}{
		{"producer_byte_rate", wire.KindProduce, &wire.Produce{Partition: partition, Acks: -1, Batch: batchOf(nil)}},
		{"controller_mutation_rate", wire.KindCreateTopic, &wire.CreateTopic{Name: "new", Partitions: 1, ReplicationFactor: 1}},
		{"request_percentage", wire.KindPing, &wire.Empty{}},
	} {
		conn := send(row.quota, row.kind, row.request)
		receive(conn, wire.KindHello, row.kind, wire.KindThrottled)
		must(conn.Write(nativeFrame(wire.KindPing, &wire.Empty{})))
		expectSilence(conn)
	}

	conn := send("consumer_byte_rate", wire.KindSubscribe, &wire.Subscribe{Credit: 1 << 20, Positions: []wire.Position{{Partition: partition}}})
	receive(conn, wire.KindHello, wire.KindSubscribe, wire.KindRecords)
	check(f.admin.ProduceSync(f.ctx, kgo.StringRecord("withheld")).FirstErr())
	must(conn.Write(nativeFrame(wire.KindPing, &wire.Empty{})))
	receive(conn, wire.KindPing)
	expectSilence(conn)
	// Three pauses last a minute. That of the request quota lasts a second, and is renewed if the test takes longer.
	if count, seconds := f.metric("throttles"), f.metric("throttled_seconds"); count != 4 || seconds < 181 || seconds >= 240 {
		t.Errorf("counted %v throttles of %v s, want 4 of at least 181 s", count, seconds)
	}
}

// A client that reconnects when it is muted exceeds its quota by one batch each time.
func TestThrottledNativeClientKeepsItsConnections(t *testing.T) {
	testenv.SoakOnly(t)
	f := start(t, "allow.everyone.if.no.acl.found=true")
	var dials atomic.Int32
	native := must(client.Dial(f.ctx, client.Config{Brokers: []string{f.server.NativeAddr()}, TLS: f.tls(), SASL: f.as("alice").SASL, BrokerTimeout: 2 * time.Second,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			dials.Add(1)
			return new(net.Dialer).DialContext(ctx, network, address)
		}}))
	defer native.Close()
	producer, consumer := must(native.NewProducer(f.ctx, client.ProducerConfig{})), must(native.NewConsumer(f.ctx, client.ConsumerConfig{Topics: []string{name}}))
	f.setQuota("user", "alice", "producer_byte_rate", 1000)
	f.setQuota("user", "alice", "consumer_byte_rate", 1000)
	roundTrip := func() int32 {
		must(producer.Produce(f.ctx, client.Record{Topic: name, Value: make([]byte, 4000)}))
		must(consumer.Poll(f.ctx))
		return dials.Load()
	}
	began := time.Now()
	if before, after := roundTrip(), roundTrip(); after != before || time.Since(began) < 3500*time.Millisecond {
		t.Errorf("%d reconnects in %v", after-before, time.Since(began))
	}
}
