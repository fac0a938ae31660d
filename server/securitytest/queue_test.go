package securitytest

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

// queueConn is alice's native connection to a queue that starts at offset 0.
type queueConn struct {
	net.Conn
	partition wire.Partition
}

func (f *fixture) openQueue() queueConn {
	check(must(kadm.NewClient(f.admin).AlterShareGroupOffsets(f.ctx, name, kadm.Offsets{name: {0: {}}})).Error())
	f.grant(rights{group: meta.OpRead, topic: meta.OpRead})
	conn := must(f.as("alice").Native(new(net.Dialer).DialContext)(f.ctx, "tcp", f.server.NativeAddr()))
	must(conn.Write(nativeHello("")))
	readNative(conn)
	return queueConn{conn, wire.Partition{Topic: f.topicID}}
}

func (c queueConn) call(kind wire.Kind, request, response wire.Message) wire.Code {
	must(c.Write(nativeFrame(kind, request)))
	h, body := readNative(c)
	if h.Code == 0 {
		check(new(wire.Codec).Decode(body, response))
	}
	return h.Code
}

func (c queueConn) acquire() (response wire.Acquired) {
	c.call(wire.KindAcquire, &wire.Acquire{Group: name, RecordsMax: 1, WaitMillis: 10, Partitions: []wire.Partition{c.partition, c.partition}}, &response)
	return response
}

func TestNativeQueueOverQuotaStillTakesAcknowledgements(t *testing.T) {
	t.Parallel()
	f := start(t)
	for range 2 {
		f.producing(f.admin, name, 50_000)()
	}
	f.setQuota("user", "alice", "consumer_byte_rate", 1)
	c := f.openQueue()
	defer c.Close()
	for len(c.acquire().Deliveries) == 0 {
		check(f.ctx.Err())
	}
	if more := c.acquire(); len(more.Deliveries) > 0 {
		t.Errorf("over the quota: %+v", more.Deliveries[0].Locked)
	}
	request := &wire.Acknowledge{Group: name}
	var want []wire.Code
	for _, row := range []struct {
		ack  wire.Ack
		code wire.Code
	}{
		{wire.Ack{}, wire.CodeInvalidRequest},
		{wire.Ack{Outcome: 200}, wire.CodeInvalidRequest},
		{wire.Ack{Outcome: wire.Release, DelayMillis: -1}, wire.CodeInvalidRequest},
		{wire.Ack{Outcome: wire.Reject, Reason: strings.Repeat("x", 257)}, wire.CodeInvalidRequest},
		{wire.Ack{Outcome: wire.Accept, Offset: 1}, wire.CodeLockLost},
		{wire.Ack{Outcome: wire.Accept}, 0},
		{wire.Ack{Outcome: wire.Accept}, wire.CodeLockLost},
	} {
		row.ack.Partition = c.partition
		request.Records, want = append(request.Records, row.ack), append(want, row.code)
	}
	var response wire.Acknowledged
	if c.call(wire.KindAcknowledge, request, &response); !slices.Equal(response.Codes, want) {
		t.Errorf("codes %d, want %d", response.Codes, want)
	}
	for _, invalid := range []*wire.Acquire{{Group: name, WaitMillis: -1}, {Group: name, Partitions: []wire.Partition{c.partition}}} {
		if code := c.call(wire.KindAcquire, invalid, new(wire.Acquired)); code != wire.CodeInvalidRequest {
			t.Errorf("%+v: code %d", invalid, code)
		}
	}
}

func TestRevocationEndsNativeWorker(t *testing.T) {
	t.Parallel()
	f := start(t)
	check(f.openQueue().Close())
	check(f.admin.ProduceSync(f.ctx, kgo.StringRecord("allowed")).FirstErr())
	c := must(client.Dial(f.ctx, client.Config{Brokers: []string{f.server.NativeAddr()}, TLS: f.tls(), SASL: f.as("alice").SASL}))
	defer c.Close()
	config := client.WorkerConfig{Group: name, Topics: []string{name}, Concurrency: 2, OnError: func(error) {}}
	err := c.Work(f.ctx, config, func(_ context.Context, job client.Job) error { // the second handler keeps an Acquire waiting
		if job.Offset > 0 {
			t.Errorf("got %q", job.Value)
			return nil
		}
		f.grant(rights{group: meta.OpRead, topic: meta.OpDescribe})
		return f.admin.ProduceSync(f.ctx, kgo.StringRecord("secret")).FirstErr()
	})
	if !errors.Is(err, client.ErrDenied) {
		t.Errorf("got %v", err)
	}
}
