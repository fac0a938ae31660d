//go:build linux || darwin || freebsd

package loop

import (
	"errors"
	"io"

	"github.com/panjf2000/gnet/v2"

	"ringlog/net/stream"
)

// gnetConnection is a stream.Descriptor on a gnet loop. All but Signal and Fd belongs to the loop's goroutine.
type gnetConnection struct {
	rawSocket // gnet's descriptor, which it closes after OnClose
	signal
	light *stream.Light
	loop  *gnetLoop
	conn  gnet.Conn // nil until the loop watches the socket
	gone  bool      // the connection has ended or moved to goroutines
}

func (c *gnetConnection) open(conn gnet.Conn) gnet.Action {
	c.conn, c.descriptor, c.vector = conn, conn.Fd(), &c.loop.vector
	c.list, c.target = &c.loop.signalList, c
	verdict := c.light.Open(c)
	if verdict == stream.Stay {
		// Serve what came with a TLS handshake now: if the peer has hung up, gnet's next call is OnClose.
		verdict = c.light.Signalled(&c.loop.scratch)
	}
	return c.act(verdict)
}

func (c *gnetConnection) received() gnet.Action {
	c.more = c.Buffered() == gnetReadBytes
	return c.act(c.light.Received(&c.loop.scratch))
}

func (c *gnetConnection) signalledNow() {
	if !c.gone && c.act(c.light.Signalled(&c.loop.scratch)) == gnet.Close {
		_ = c.conn.EventLoop().Close(c.conn) // the descriptor is released even after an error
	}
}

// act returns gnet's part of a verdict. gnet closes without a shutdown, so a moved connection stays open.
func (c *gnetConnection) act(verdict stream.Verdict) gnet.Action {
	switch verdict {
	case stream.Stay:
		return gnet.None
	case stream.Move:
		c.gone = true
		c.move(c.light)
	}
	return gnet.Close
}

func (c *gnetConnection) closed(err error) {
	c.loop.count.Add(-1)
	if c.gone {
		return
	}
	if errors.Is(err, io.EOF) {
		err = io.EOF // unwrapped, as on the other engines
	}
	c.gone = true
	if c.light.ReadFailed(err) == stream.Move {
		c.move(c.light)
		return
	}
	c.light.Gone(err)
}

// Buffered implements stream.Descriptor.
func (c *gnetConnection) Buffered() int { return c.conn.InboundBuffered() }

// Read implements stream.Descriptor.
func (c *gnetConnection) Read(p []byte) (int, error) {
	if c.Buffered() > 0 {
		return c.conn.Read(p)
	}
	return c.rawSocket.Read(p)
}
