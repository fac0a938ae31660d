package client

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	wire "ringlog/internal/nativewire"
)

func TestDialPassesSilentSeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &fakeNetwork{t: t}
		n.cutDown.Store(true)
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			switch address {
			case "hangs":
				<-ctx.Done()
				return nil, ctx.Err()
			case "refuses":
				return nil, net.ErrClosed
			}
			return n.dial(ctx, network, address)
		}
		for _, seeds := range [][]string{{"hangs", "b"}, {"a", "b"}, {"refuses", "hangs", "a", "b"}} {
			ctx, cancel := context.WithTimeout(t.Context(), 1300*time.Millisecond)
			c, err := Dial(ctx, Config{Brokers: seeds, DialContext: dial})
			cancel()
			n.check(err)
			c.Close()
		}
	})
}

func TestDialKeepsRetryTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &fakeNetwork{t: t}
		n.cutDown.Store(true)
		n.within(time.Second, func() {
			_, err := Dial(t.Context(), Config{Brokers: []string{"a"}, DialContext: n.dial, RetryTimeout: time.Second})
			n.wantErr(err, ErrTimeout, "no metadata from a")
		})
	})
}

func TestSilentMetadataSourceIsReplaced(t *testing.T) {
	for name, call := range map[string]func(context.Context, *Client) error{
		"metadata": func(ctx context.Context, c *Client) error { return c.metadata.loadTopic(ctx, "t") },
		"any broker": func(ctx context.Context, c *Client) error {
			return c.callAny(ctx, wire.KindInitProducer, &wire.InitProducer{}, new(wire.Producer))
		},
		"coordinator": func(ctx context.Context, c *Client) error {
			return (&coordinator{client: c, conns: c.conns}).call(ctx, wire.KindPing, &wire.Empty{}, &wire.Empty{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := new(fakeNetwork)
				c := n.connect(t, Config{})
				n.cutDown.Store(true)
				for _, limit := range []time.Duration{1100 * time.Millisecond, time.Millisecond} { // the second call goes to "b" at once
					ctx, cancel := context.WithTimeout(t.Context(), limit)
					defer cancel()
					n.check(call(ctx, c))
					synctest.Wait()
				}
			})
		})
	}
}

func TestSlowOrThrottlingBrokerIsKept(t *testing.T) {
	for _, throttled := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := new(fakeNetwork)
			c := n.connect(t, Config{})
			if first, _ := c.conns.get("a"); throttled {
				first.mutedUntil.Store(new(time.Now().Add(time.Minute)))
				n.cutDown.Store(true)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
			defer cancel()
			if other := c.metadata.searchResponsive(c.conns)(ctx, "a"); other != "" {
				t.Errorf("throttled: %t; the request moves to %q", throttled, other)
			}
		})
	}
}
