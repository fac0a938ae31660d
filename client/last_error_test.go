package client_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/client"
	"ringlog/test/kit/ringlogtest"
)

// A slow failure, such as a rejected login, is usually in the middle of an attempt when the time runs out.
func TestTimeoutNamesTheEarlierFailure(t *testing.T) {
	t.Parallel()
	_, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	errDial := errors.New("the first connection fails")
	var failing, failed atomic.Bool
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		switch {
		case !failing.Load():
			return new(net.Dialer).DialContext(ctx, network, address)
		case !failed.Swap(true):
			return nil, errDial
		}
		<-ctx.Done()
		return nil, ctx.Err()
	}
	c, err := client.Dial(t.Context(), client.Config{Brokers: []string{address}, DialContext: dial, BrokerTimeout: time.Hour})
	f := &fixture{TB: t, Client: c, ctx: t.Context(), topic: "orders"}
	f.check(err)
	t.Cleanup(c.Close)
	f.check(c.CreateTopic(f.ctx, f.topic, client.TopicConfig{}))
	p := f.producer(client.ProducerConfig{DeliveryTimeout: time.Second})
	failing.Store(true)
	_, err = p.Produce(f.ctx, f.numbered(0))
	f.wantErr(err, client.ErrTimeout)
	f.wantErr(err, errDial)
}
