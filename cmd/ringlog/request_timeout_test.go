package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/framing"
	"ringlog/perf"
	"ringlog/perf/lab"
	"ringlog/server/servertest"
)

// tappedConn shows each request to a splitter.
type tappedConn struct {
	net.Conn
	requests framing.Splitter
}

func (c *tappedConn) Write(p []byte) (int, error) {
	c.requests.Take(p)
	return c.Conn.Write(p)
}

func TestPerfGivesBrokersItsTimeout(t *testing.T) {
	t.Parallel()
	const timeout = time.Hour
	var seen sync.Map
	check := func(frame []byte) {
		key := kmsg.Key(binary.BigEndian.Uint16(frame))
		request, timed := key.Request().(interface {
			kmsg.Request
			kmsg.TimeoutRequest
		})
		if !timed || key == kmsg.ListOffsets { // the log end takes no wait
			return
		}
		seen.Store(key, true)
		request.SetVersion(int16(binary.BigEndian.Uint16(frame[2:])))
		body := frame[11+binary.BigEndian.Uint16(frame[8:]):] // after the client id and the tags
		if err := request.ReadFrom(body); err != nil || int64(request.Timeout()) < timeout.Milliseconds() {
			t.Errorf("%s may take %d ms: %v", key.Name(), request.Timeout(), err)
		}
	}
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return &tappedConn{conn, framing.Splitter{Keep: 4 << 20, Each: check}}, err
	}
	target := lab.Target{Brokers: servertest.Start(t, servertest.Options{}).KafkaAddrs(), Dial: dial, Timeout: timeout}
	err := lab.WithTopic(t.Context(), lab.Workload{Protocol: "kafka", Partitions: 1, Replicas: 1}, target, func(lab.Job) error {
		load := perf.Load{Acks: -1, Count: 1, Partitions: 1, Connections: 1, Dial: dial, Timeout: timeout}
		_, err := perf.Produce(t.Context(), perf.ProduceOptions{Load: load, Brokers: target.Brokers, MetricsURL: "off"})
		return err
	})
	for _, key := range []kmsg.Key{kmsg.CreateTopics, kmsg.Produce, kmsg.DeleteTopics} {
		if _, sent := seen.Load(key); !sent || err != nil {
			t.Errorf("%s was sent: %t, %v", key.Name(), sent, err)
		}
	}
	awaitOutput(t, "topic list --timeout 1h -b "+target.Brokers[0], "", exitOK, "perf")
}

// stallingConn puts a storage error into the first response that names a topic of perf, which is that of CreateTopics.
type stallingConn struct {
	net.Conn
	stalled *atomic.Bool
}

func (c stallingConn) Read(p []byte) (int, error) {
	const nameBytes, idBytes = 15, 16
	n, err := c.Conn.Read(p)
	if at := bytes.Index(p[:n], []byte("perf-")); at >= 0 && !c.stalled.Swap(true) {
		binary.BigEndian.PutUint16(p[at+nameBytes+idBytes:], uint16(kerr.KafkaStorageError.Code))
	}
	return n, err
}

func TestPerfWaitsOutAStallDuringCreation(t *testing.T) {
	t.Parallel()
	var stalled atomic.Bool
	target := lab.Target{Brokers: servertest.Start(t, servertest.Options{}).KafkaAddrs(), Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return stallingConn{conn, &stalled}, err
	}}
	err := lab.WithTopic(t.Context(), lab.Workload{Protocol: "kafka", Partitions: 1, Replicas: 1}, target, func(lab.Job) error { return nil })
	if err != nil || !stalled.Load() {
		t.Errorf("stalled: %t, %v", stalled.Load(), err)
	}
}

func TestSilentTLSBrokerLeavesTimeForAnother(t *testing.T) {
	t.Parallel()
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	const timeout = 30 * time.Second
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	if _, err := dialerFor(&tls.Config{}, timeout)(ctx, "tcp", frozen.Addr().String()); err == nil || ctx.Err() != nil {
		t.Errorf("the handshake ended with %v, and the command's timeout with %v", err, ctx.Err())
	}
}
