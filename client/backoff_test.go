package client

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	wire "ringlog/internal/nativewire"
)

func TestConnectionAttemptsBackOff(t *testing.T) {
	for name, test := range map[string]struct {
		fault     func(*fakeNetwork) *atomic.Bool
		producers int
	}{
		"refused":                    {func(n *fakeNetwork) *atomic.Bool { return &n.refuses }, 20},
		"closed after accepting":     {func(n *fakeNetwork) *atomic.Bool { return &n.hangsUp }, 20},
		"closed after the handshake": {func(n *fakeNetwork) *atomic.Bool { return &n.dropsOnProduce }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := new(fakeNetwork)
				c := n.connect(t, Config{})
				var producers []*Producer
				for range test.producers {
					producers = append(producers, n.producer(c, ProducerConfig{}))
				}
				test.fault(n).Store(true)
				n.reset()
				n.dials.Store(0)
				<-time.After(time.Millisecond)
				for _, p := range producers {
					n.send(p, 1, nil)
					synctest.Wait()
				}
				<-time.After(10 * time.Second)
				if dials := n.dials.Load(); dials < 8 || dials > 30 {
					t.Errorf("%d attempts in 10 s", dials)
				}
				test.fault(n).Store(false)
				ctx, cancel := context.WithTimeout(t.Context(), 1600*time.Millisecond)
				defer cancel()
				for _, p := range producers {
					n.check(p.Flush(ctx))
				}
			})
		})
	}
}

func TestReturningBrokerIsDialedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(fakeNetwork)
		c := n.connect(t, Config{})
		n.fenced.Store(true)
		n.index.Add(1)
		n.check(c.metadata.refreshFrom(t.Context(), "b"))
		now := time.Now()
		c.metadata.gates.failed("a", now, now, ErrUnavailable)
		n.fenced.Store(false)
		n.index.Add(1)
		n.check(c.metadata.refreshFrom(t.Context(), "b"))
		if delay, err := c.metadata.gates.admit("a", now); delay > 0 || err != nil {
			t.Errorf("the attempt waits %v: %v", delay, err)
		}
	})
}

func TestRequestsBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(fakeNetwork)
		c := n.connect(t, Config{RetryTimeout: 10 * time.Second})
		p := n.producer(c, ProducerConfig{})
		n.produceCode.Store(int32(wire.CodeStorage))
		n.send(p, 1, nil)
		var attempts int64
		_ = c.retry(t.Context(), func(context.Context) error {
			attempts++
			return ErrStorage
		})
		for name, count := range map[string]int64{"other": attempts, "Produce": n.requests[wire.KindProduce].Load(), "Metadata": n.requests[wire.KindMetadata].Load()} {
			if count < 10 || count > 40 {
				t.Errorf("%d %s requests in 10 s", count, name)
			}
		}
	})
}

func TestMetadataChangeEndsABackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(fakeNetwork)
		c := n.connect(t, Config{})
		p := n.producer(c, ProducerConfig{})
		n.produceCode.Store(int32(wire.CodeStorage))
		n.send(p, 1, nil)
		done := make(chan error, 1)
		go func() {
			done <- c.retry(t.Context(), func(context.Context) error {
				if n.produceCode.Load() != 0 {
					return ErrStorage
				}
				return nil
			})
		}()
		<-time.After(10 * time.Second)
		n.produceCode.Store(0)
		began := time.Now()
		for _, fenced := range []bool{true, false} {
			n.fenced.Store(fenced)
			n.check(c.metadata.refreshFrom(t.Context(), "b"))
		}
		n.check(<-done)
		n.check(p.Flush(t.Context()))
		if took := time.Since(began); took > retryBackoff {
			t.Errorf("the retries took %v", took)
		}
	})
}

func TestLateRecordGetsItsWholeDeliveryTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(fakeNetwork)
		p := n.producer(n.connect(t, Config{}), ProducerConfig{ManualPartition: true})
		n.refuses.Store(true)
		n.send(p, 2, func(Result, error) {})
		<-time.After(110 * time.Second)
		n.send(p, 1, nil)
		<-time.After(100 * time.Second)
		n.refuses.Store(false)
		n.check(p.Flush(t.Context()))
	})
}
