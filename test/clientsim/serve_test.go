package clientsim

// Packages stream and loop need the kernel's sockets, so this file stands in for them. It passes frames to the real
// session of the native frontend, and writes its replies in the order of their turns.

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net"
	"sync"
	"time"

	"ringlog/frontend"
	wire "ringlog/internal/nativewire"
)

// served is the broker's side of a connection. It implements frontend.Conn and frontend.Pusher.
type served struct {
	*socket
	traffic    *traffic
	tamperings *tamperings
	delayed    sync.Map // the ids of the responses that are being held back

	mu      sync.Mutex
	ready   *sync.Cond
	turns   []*turn
	pushes  []frontend.Reply
	stopped bool
}

type turn struct {
	conn  *served
	reply *frontend.Reply
}

// serve returns when the connection has ended.
func (n *node) serve(c *served) {
	c.ready, c.tamperings = sync.NewCond(&c.mu), &n.cluster.tamperings
	defer context.AfterFunc(n.ctx, func() { c.update(func() { c.broken = true }) })()
	session := n.protocol.NewSession(c)
	var writer sync.WaitGroup
	writer.Go(c.writeReplies)
	var err error
	for err == nil {
		err = n.receive(c, session)
	}
	c.Close(err)
	writer.Wait()
	session.Closed(err)
}

func (n *node) receive(c *served, session frontend.Session) error {
	var prefix [wire.HeaderBytes]byte
	if _, err := io.ReadFull(c.socket, prefix[:]); err != nil {
		return err
	}
	size, err := session.FrameBytes(prefix[:])
	if err != nil {
		return err
	}
	frame, err := n.frames.Get(n.ctx, size)
	if err != nil {
		return err
	}
	data := frame.Bytes()[:size]
	for have := copy(data, prefix[:]); err == nil && have < size; {
		var count int
		count, err = c.Read(data[have:])
		have += count
		if partial, ok := session.(interface{ ReceivedPart() }); ok && err == nil && have < size {
			partial.ReceivedPart()
		}
	}
	if err == nil {
		err = n.cluster.requests.wait(n.ctx)
	}
	if err != nil {
		frame.Release()
		return err
	}
	header, _ := wire.ParseHeader(data)
	c.traffic.noteRequest(header, data[wire.HeaderBytes:])
	n.lowerBatchLimit(size)
	effect, _ := c.tamperings.choose(header, true)
	switch cmp.Or(n.cluster.meetLookup(header), c.traffic.delayLeave(header, data[wire.HeaderBytes:]), effect) {
	case damageBatch:
		data[size-1] ^= 1
	case rejectRequest:
		frame.Release()
		c.Push(frontend.Reply{Parts: [][]byte{failureFrame(header, wire.CodeUnavailable)}})
		return nil
	}
	return session.Receive(frame, data)
}

func (c *served) writeReplies() {
	for reply, ok := c.nextReply(); ok; reply, ok = c.nextReply() {
		if data := bytes.Join(reply.Parts, nil); len(data) > 0 {
			c.send(data)
		}
		release(reply)
	}
}

func (c *served) send(data []byte) {
	header, _ := wire.ParseHeader(data)
	effect, delay := c.tamperings.choose(header, false)
	if _, wasDelayed := c.delayed.LoadAndDelete(header.ID); wasDelayed {
		effect = noEffect
	}
	switch effect {
	case loseResponse:
		c.update(func() { c.broken = true })
	case timeOut:
		header.Code, data = wire.CodeTimedOut, failureFrame(header, wire.CodeTimedOut)
	case delayResponse:
		c.delayed.Store(header.ID, nil)
		time.AfterFunc(delay, func() { c.Push(frontend.Reply{Parts: [][]byte{data}}) })
		return
	}
	c.traffic.manners.noteResponse(header)
	if _, err := c.Write(data); err != nil {
		c.Close(err)
	}
}

func (c *served) nextReply() (reply frontend.Reply, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		switch {
		case len(c.pushes) > 0:
			reply, c.pushes = c.pushes[0], c.pushes[1:]
			return reply, true
		case len(c.turns) > 0 && c.turns[0].reply != nil:
			reply, c.turns = *c.turns[0].reply, c.turns[1:]
			return reply, true
		case c.stopped && len(c.turns) > 0:
			c.turns = c.turns[1:] // Complete releases its reply
		case c.stopped:
			return reply, false
		default:
			c.ready.Wait()
		}
	}
}

func release(reply frontend.Reply) {
	if reply.Release != nil {
		reply.Release()
	}
}

func (c *served) Turn(onTurn func()) frontend.Turn {
	if onTurn != nil {
		panic("the native frontend is not expected to bind replies late")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	t := &turn{conn: c}
	c.turns = append(c.turns, t)
	return t
}

func (t *turn) Complete(reply frontend.Reply) {
	if !t.conn.unlessStopped(func() { t.reply = &reply }) {
		release(reply)
	}
}

func (c *served) Push(reply frontend.Reply) bool {
	if header, err := wire.ParseHeader(reply.Parts[0]); err == nil && header.Kind == wire.KindRecords {
		c.traffic.checkClientIsHeard()
	}
	return c.unlessStopped(func() { c.pushes = append(c.pushes, reply) })
}

func (c *served) unlessStopped(apply func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.stopped {
		apply()
		c.ready.Signal()
	}
	return !c.stopped
}

func (c *served) Pending() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.turns)
}

func (c *served) Close(error) {
	c.unlessStopped(func() { c.stopped = true })
	_ = c.socket.Close()
}

func (c *served) RemoteAddr() net.Addr { return c.socket.RemoteAddr() }
