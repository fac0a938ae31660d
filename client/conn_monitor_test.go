package client

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/internal/base/pacing"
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
				for i := 0; i < 30 && pacing.Sleep(ctx, time.Second) == nil; i++ {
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

// A program that offers more than the link carries gets timeouts for the excess, but none before its time, and the link
// stays useful. If new records did not wait for the backlog, it would carry less than 1 % of its capacity.
func TestOverloadedLinkStillStoresRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &fakeNetwork{bytesPerSecond: 16_000, blocking: true}
		c := n.connect(t, Config{})
		p := n.producer(c, ProducerConfig{})
		var early atomic.Int64
		offerFor := func(duration time.Duration) {
			for end := time.Now().Add(duration); time.Now().Before(end); <-time.After(time.Second) {
				began := time.Now()
				done := func(_ Result, err error) {
					if err != nil && time.Since(began) < 118*time.Second {
						early.Add(1)
					}
				}
				for range 128 {
					if err := p.ProduceAsync(t.Context(), Record{Topic: "t", Value: make([]byte, 1000)}, done); !errors.Is(err, ErrBufferFull) {
						n.check(err)
					}
				}
			}
		}
		offerFor(5 * time.Minute)
		before := c.Stats().RecordsProduced
		offerFor(10 * time.Minute)
		if early.Load() > 0 {
			t.Errorf("%d records failed before DeliveryTimeout", early.Load())
		}
		if produced, capacity := c.Stats().RecordsProduced-before, int64(600*16); produced < capacity/3 {
			t.Errorf("%d records were acknowledged over a link that carries %d", produced, capacity)
		}
		n.wantLogged(errLinkTooSlow.Error())
	})
}

func TestOverloadEndsWithItsBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &fakeNetwork{bytesPerSecond: 16_000, blocking: true}
		p := n.producer(n.connect(t, Config{}), ProducerConfig{ManualPartition: true, DeliveryTimeout: 5 * time.Second, MaxBlock: -1})
		n.send(p, 200, nil)
		n.wantErr(p.Flush(t.Context()), ErrTimeout, errLinkTooSlow.Error())
		for range 2 { // the second time, the first records are still being uploaded
			<-time.After(100 * time.Millisecond)
			n.send(p, 10, nil)
		}
		n.check(p.Flush(t.Context()))
	})
}
