package client

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Each test runs in a bubble, which also fails it if a goroutine is left.
func TestClose(t *testing.T) {
	for name, run := range map[string]func(*fakeNetwork, *Client){
		"stores": closeStores, "outage": closeInOutage, "from a callback": closeFromCallback, "concurrently": closeConcurrently,
		"aborts": closeAborts, "hanging callback": hangingCallback, "panicking callback": panickingCallback,
		"hanging dialer": hangingDialer, "readers first": closeReadersFirst, "during Flush": closeDuringFlush,
		"unconfirmed records": closeWithUnconfirmedRecords,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := new(fakeNetwork)
				run(n, n.connect(t, Config{}))
			})
		})
	}
}

var lingering = ProducerConfig{Linger: time.Minute}

func (n *fakeNetwork) within(limit time.Duration, call func()) {
	n.t.Helper()
	began := time.Now()
	call()
	if took := time.Since(began); took > limit {
		n.t.Errorf("took %v, want at most %v", took, limit)
	}
}

func (n *fakeNetwork) wantCount(what string, got, want int64) {
	n.t.Helper()
	if got != want {
		n.t.Errorf("%s: %d, want %d", what, got, want)
	}
}

func (n *fakeNetwork) wantErr(err, want error, text string) {
	n.t.Helper()
	if !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
		n.t.Errorf("got error %v, want %v with %q", err, want, text)
	}
}

func closeStores(n *fakeNetwork, c *Client) {
	p, unacknowledged := n.producer(c, lingering), n.producer(c, ProducerConfig{Acks: AcksNone})
	n.send(p, 1000, nil)
	n.send(unacknowledged, 1000, nil)
	n.within(time.Second, c.Close)
	n.wantCount("stored", n.stored.Load(), 2000)
	n.check(errors.Join(p.Close(n.t.Context()), unacknowledged.Close(n.t.Context())))
	_, err := c.NewProducer(n.t.Context(), lingering)
	n.wantErr(err, ErrClosed, "")
}

func closeInOutage(n *fakeNetwork, c *Client) {
	p, unwatched := n.producer(c, lingering), n.producer(c, lingering)
	n.cutUp.Store(true)
	var failed int64
	n.send(p, 10, func(_ Result, err error) {
		if errors.Is(err, ErrClosed) {
			failed++
		}
		c.Close()
	})
	n.send(unwatched, 7, nil)
	n.within(closeGrace, c.Close)
	n.wantCount("failed callbacks", failed, 10)
	n.wantLogged("gave up 7 unacknowledged records")
	n.wantLogged("records without a callback have failed")
	n.wantCount("RecordsFailed", c.Stats().RecordsFailed, 17)
	for range 2 {
		n.wantErr(p.Close(n.t.Context()), ErrClosed, "10 unacknowledged")
	}
}

func closeWithUnconfirmedRecords(n *fakeNetwork, _ *Client) {
	c := n.connect(n.t, Config{RetryTimeout: time.Second})
	p := n.producer(c, ProducerConfig{Acks: AcksNone, DeliveryTimeout: time.Second})
	n.send(p, 1, nil)
	n.check(p.Flush(n.t.Context()))
	n.cutUp.Store(true)
	n.within(2*time.Second, func() { n.wantErr(p.Close(n.t.Context()), ErrTimeout, "may not have arrived") })
}

// Close waits for the connections in any order, and must report one that breaks before its turn.
func TestCloseReportsEachBrokenConnection(t *testing.T) {
	for range 20 {
		synctest.Test(t, func(t *testing.T) {
			n := &fakeNetwork{shared: true, bytesPerSecond: 10_000}
			p := n.producer(n.connect(t, Config{}), ProducerConfig{Acks: AcksNone, ManualPartition: true})
			for partition := range int32(2) {
				n.check(p.ProduceAsync(t.Context(), Record{Topic: "t", Partition: partition, Value: make([]byte, 20_000)}, nil))
			}
			n.check(p.Flush(t.Context()))
			toA, _ := p.conns.get("a")
			time.AfterFunc(time.Second, func() { toA.fail(net.ErrClosed) })
			n.wantErr(p.Close(t.Context()), ErrUnavailable, "may not have arrived")
		})
	}
}

func closeFromCallback(n *fakeNetwork, c *Client) {
	p := n.producer(c, ProducerConfig{TransactionalID: "x", Linger: time.Minute})
	var calls atomic.Int64
	n.send(p, 100, func(Result, error) {
		calls.Add(1)
		c.Close()
	})
	n.within(time.Second, func() { _ = p.Flush(n.t.Context()) })
	n.wantCount("callbacks", calls.Load(), 100)
	n.wantCount("aborts", n.aborts.Load(), 1)
}

func closeConcurrently(n *fakeNetwork, c *Client) {
	p := n.producer(c, lingering)
	n.cutUp.Store(true)
	n.send(p, 3, func(Result, error) {})
	var calls sync.WaitGroup
	for range 3 {
		calls.Go(func() { n.wantErr(p.Close(context.Background()), ErrClosed, "3 unacknowledged") })
		calls.Go(c.Close)
	}
	n.within(closeGrace, calls.Wait)
}

func closeDuringFlush(n *fakeNetwork, c *Client) {
	p := n.producer(c, lingering)
	n.cutUp.Store(true)
	n.send(p, 3, nil)
	var flushes sync.WaitGroup
	for range 3 {
		flushes.Go(func() { n.wantErr(p.Flush(context.Background()), ErrClosed, "") })
	}
	synctest.Wait()
	c.Close()
	flushes.Wait()
	n.wantErr(p.Flush(context.Background()), ErrClosed, "")
}

func TestConcurrentFlushesEachReturnTheFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(fakeNetwork)
		p := n.producer(n.connect(t, Config{}), ProducerConfig{})
		n.cutUp.Store(true)
		n.send(p, 3, nil)
		var flushes sync.WaitGroup
		for range 3 {
			flushes.Go(func() { n.wantErr(p.Flush(context.Background()), ErrTimeout, "") })
		}
		flushes.Wait()
		n.check(p.Flush(context.Background()))
	})
}

func closeAborts(n *fakeNetwork, c *Client) {
	p := n.producer(c, ProducerConfig{TransactionalID: "x"})
	n.send(p, 1, nil)
	c.Close()
	n.wantCount("aborts", n.aborts.Load(), 1)
	n.wantErr(p.Close(n.t.Context()), ErrClosed, "aborted")
}

func closeReadersFirst(n *fakeNetwork, c *Client) {
	p := n.producer(c, lingering)
	hang := make(chan struct{})
	defer close(hang)
	_, err := c.adopt(func(context.Context) error {
		<-time.After(time.Second)
		n.send(p, 1, nil)
		<-hang
		return nil
	})
	n.check(err)
	n.within(closeGrace+callbackGrace, c.Close)
	n.wantCount("stored", n.stored.Load(), 1)
}

func hangingCallback(n *fakeNetwork, c *Client) {
	p := n.producer(c, ProducerConfig{})
	hang := make(chan struct{})
	var calls atomic.Int64
	n.send(p, 5, func(Result, error) {
		<-hang
		calls.Add(1)
	})
	synctest.Wait()
	_, err := p.Produce(n.t.Context(), Record{Topic: "t"})
	n.check(err)
	<-time.After(2 * retryWarningAge)
	n.wantLogged("callbacks have not returned")
	for _, call := range []func(context.Context) error{p.Flush, p.Close} {
		ctx, cancel := context.WithTimeout(n.t.Context(), time.Second)
		n.within(time.Second, func() { n.wantErr(call(ctx), context.DeadlineExceeded, "") })
		cancel()
	}
	n.within(closeGrace, c.Close)
	close(hang)
	n.check(p.Close(n.t.Context()))
	n.wantCount("callbacks", calls.Load(), 5)
}

func panickingCallback(n *fakeNetwork, c *Client) {
	p := n.producer(c, lingering)
	for text, fail := range map[string]func(){"a bug": func() { panic("a bug") }, "Goexit": runtime.Goexit} {
		var calls int64
		n.send(p, 5, func(Result, error) {
			if calls++; calls%2 == 1 {
				fail()
			}
		})
		n.wantErr(p.Flush(n.t.Context()), errPanic, text)
		n.wantCount("callbacks", calls, 5)
	}
	n.wantLogged("close_test.go")
	n.check(p.Close(n.t.Context()))
}

func hangingDialer(n *fakeNetwork, _ *Client) {
	hang := make(chan struct{})
	defer close(hang)
	var hangs atomic.Bool
	c, err := Dial(n.t.Context(), Config{Brokers: []string{"a"}, Logger: slog.New(slog.DiscardHandler), DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		if hangs.Load() {
			<-hang
		}
		return n.dial(ctx, network, address)
	}})
	n.check(err)
	p := n.producer(c, lingering)
	hangs.Store(true)
	var failure error
	n.send(p, 1, func(_ Result, err error) { failure = err })
	n.within(closeGrace, c.Close)
	n.wantErr(failure, ErrClosed, "")
}
