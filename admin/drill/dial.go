package drill

import (
	"context"
	"net"
	"os"
	"sync"
	"time"
)

// dialer briefly fails connections to an address that has just timed out.
// franz-go reconnects once for each request queued for a silent broker, and a
// metadata request behind them would wait for all those timeouts in turn.
type dialer struct {
	mu       sync.Mutex
	timeouts map[string]time.Time
}

func newDialer() *dialer { return &dialer{timeouts: map[string]time.Time{}} }

func (d *dialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	d.mu.Lock()
	last := d.timeouts[address]
	d.mu.Unlock()
	if time.Since(last) < 5*retryInterval {
		return nil, &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded}
	}
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, network, address)
	if err != nil {
		return nil, d.observe(address, err)
	}
	return observedConn{conn, d, address}, nil
}

func (d *dialer) observe(address string, err error) error {
	if os.IsTimeout(err) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.timeouts[address] = time.Now()
	}
	return err
}

type observedConn struct {
	net.Conn
	dialer  *dialer
	address string
}

func (c observedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	return n, c.dialer.observe(c.address, err)
}
