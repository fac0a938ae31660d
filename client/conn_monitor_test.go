package client

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	wire "ringlog/internal/nativewire"
)

func TestNarrowUplinkCarriesAllRecords(t *testing.T) {
	for name, test := range map[string]struct {
		acks                  Acks
		producers             int
		blocking, old, resent bool
	}{
		"deep buffer": {}, "blocking writes": {blocking: true}, "AcksNone": {acks: AcksNone}, "shared queue": {producers: 3},
		"old broker, blocking writes": {old: true, blocking: true}, "old broker, deep buffer": {old: true, resent: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := &fakeNetwork{bytesPerSecond: 64_000, blocking: test.blocking, oldBrokers: test.old}
				c := n.connect(t, Config{})
				var producers []*Producer
				for range 1 + test.producers {
					producers = append(producers, n.producer(c, ProducerConfig{Acks: test.acks, ManualPartition: true, Linger: time.Millisecond}))
				}
				const total = 2000
				for _, p := range producers {
					n.send(p, total/len(producers), nil)
				}
				for _, p := range producers {
					n.check(p.Close(t.Context()))
				}
				failures := c.Stats().ConnectionFailures
				if n.stored.Load() < total || !test.resent && (failures > 0 || n.sent.Load() > total*1050) {
					t.Errorf("%d records stored, %d bytes sent, %d connections failed", n.stored.Load(), n.sent.Load(), failures)
				}
			})
		})
	}
}

func TestDeadConnectionIsNoticedInTime(t *testing.T) {
	for name, test := range map[string]struct{ up, old bool }{
		"uplink": {up: true}, "downlink": {}, "uplink to an old broker": {true, true}, "downlink from an old broker": {old: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := &fakeNetwork{oldBrokers: test.old}
				p := n.producer(n.connect(t, Config{}), ProducerConfig{})
				n.check(p.conns.call(t.Context(), "b", wire.KindPing, &wire.Empty{}, &wire.Empty{})) // stays healthy
				n.send(p, 1, nil)
				n.check(p.Flush(t.Context()))
				conn, _ := p.conns.get("a")
				n.cutUp.Store(test.up)
				n.cutDown.Store(!test.up)
				began := time.Now()
				n.send(p, 2000, nil)
				<-conn.ctx.Done()
				if took := time.Since(began); took < 10*time.Second || took > 13*time.Second || !errors.Is(context.Cause(conn.ctx), errSilent) {
					t.Errorf("after %v: %v", took, context.Cause(conn.ctx))
				}
			})
		})
	}
}

// The reply to a TLS hello trickles in for longer than BrokerTimeout, and then ends.
func TestSlowHandshakeIsNotSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
			near, far := net.Pipe()
			go func() {
				defer far.Close()
				_, _ = far.Read(make([]byte, 1<<16))
				_, _ = far.Write([]byte{22, 3, 3, 1, 0}) // a handshake record of 256 bytes
				for i := 0; i < 30 && pause(ctx, time.Second); i++ {
					_, _ = far.Write([]byte{0})
				}
			}()
			return near, nil
		}
		began := time.Now()
		_, err := Dial(t.Context(), Config{Brokers: []string{"a:1"}, DialContext: dial, TLS: &tls.Config{}})
		if took := time.Since(began); errors.Is(err, errSilent) || took < 30*time.Second {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

func TestCallsDoNotWaitBehindRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(fakeNetwork)
		p := n.producer(n.connect(t, Config{}), ProducerConfig{})
		n.check(p.conns.call(t.Context(), "b", wire.KindPing, &wire.Empty{}, &wire.Empty{}))
		if _, _ = p.conns.get("b"); len(p.conns.conns) != 2 {
			t.Error("the call used the connection for records")
		}
	})
}

// A program that offers more than the link carries gets timeouts for the excess, but the link stays useful. The jitter of
// retries decides which uploads a deadline interrupts, so it carries about 55 to 70 % of its capacity. If the oldest
// batches did not make way, that would be below 1 %.
func TestOverloadedLinkStillStoresRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &fakeNetwork{bytesPerSecond: 16_000, blocking: true}
		c := n.connect(t, Config{})
		p := n.producer(c, ProducerConfig{})
		var before int64
		for second := range 900 {
			if second == 300 {
				before = c.Stats().RecordsProduced
			}
			n.send(p, 128, nil)
			<-time.After(time.Second)
		}
		if produced, capacity := c.Stats().RecordsProduced-before, int64(600*16); produced < capacity/3 {
			t.Errorf("%d records were acknowledged over a link that carries %d", produced, capacity)
		}
		n.wantLogged(errLinkTooSlow.Error())
	})
}
