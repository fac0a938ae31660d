package retention

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestCountWaitsForTheTimeoutOfTheClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 40 * time.Second
		hang := func(ctx context.Context, _, _ string) (net.Conn, error) {
			select {
			case <-ctx.Done():
			case <-t.Context().Done():
			}
			return nil, net.ErrClosed
		}
		client, err := kgo.NewClient(kgo.SeedBrokers("broker.invalid"), kgo.Dialer(hang), kgo.RetryTimeout(timeout))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		p, started := &partition{topic: "orders"}, time.Now()
		findBounds(t.Context(), client, []*partition{p})
		if waited := time.Since(started); waited != timeout || !(Loss{Err: p.err}).TimedOut() {
			t.Errorf("after %v of simulated time: %v", waited, p.err)
		}
	})
}
