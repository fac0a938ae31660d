package sim

import (
	"bytes"
	"time"

	"ringlog/replication"
)

// route is one direction between two hosts, for either replication or everything else.
type route struct {
	from, to    int32
	replication bool
}

func (w *world) latency() time.Duration {
	if w.faulty && w.oneIn(50) {
		return w.upTo(time.Second)
	}
	return w.upTo(2 * ms)
}

// transmit delivers a message. Under faults it can be lost, overtaken or duplicated.
func (w *world) transmit(deliver func()) {
	if !w.faulty || !w.oneIn(100) {
		w.after(w.latency(), deliver)
	}
	if w.faulty && w.oneIn(30) {
		w.after(w.upTo(3*time.Second), deliver)
	}
}

// request sends a message to whichever process runs on a host when it arrives.
func (w *world) request(to int32, receive func(*process)) {
	w.transmit(func() {
		if to < 0 {
			return
		}
		if p := w.hosts[to].process; p != nil {
			p.do(func() { receive(p) })
		}
	})
}

func (p *process) send(to int32, receive func(*process)) {
	if w := p.world; w.now >= w.blocked[route{from: p.id, to: to}] {
		w.request(to, receive)
	}
}

// pipe is one direction of a replication connection. It delays frames but keeps their order.
type pipe struct {
	from, to *process // to is nil if the host was down
	route    route
	back     *pipe
	link     *replication.Link // that receives
	accepted bool              // its first frame creates link
	arrival  time.Duration     // of the last frame
}

func (p *process) dial(link *replication.Link) replication.Conn {
	peer := p.world.hosts[link.Broker]
	out := &pipe{from: p, to: peer.process, route: route{p.id, peer.id, true}}
	out.back = &pipe{from: out.to, to: p, route: route{peer.id, p.id, true}, back: out, link: link}
	if peer.refusing {
		out.back.Close()
	}
	p.pipes = append(p.pipes, out)
	out.carry(func() {
		if out.to.nodes == nil {
			out.back.Close()
			return
		}
		out.accepted, out.to.pipes = true, append(out.to.pipes, out.back)
	})
	return out
}

func (c *pipe) carry(deliver func()) {
	if c.to != nil {
		w := c.to.world
		slow := w.hosts[c.route.from].slowness.link + w.hosts[c.route.to].slowness.link
		c.arrival = max(c.arrival, w.now+w.latency()+slow, w.blocked[c.route])
		c.to.after(c.arrival-w.now, deliver)
	}
}

func (c *pipe) Send(f *replication.Frame) {
	for cursor, end := range f.Progress() {
		c.from.checkProgress(cursor, end)
	}
	var wire bytes.Buffer
	_, _ = f.WriteTo(&wire)
	f.Release()
	c.from.world.digest.Write(wire.Bytes())
	c.carry(func() {
		received, err := replication.ReadFrame(&wire)
		if c.to.world.must(err); c.accepted && c.link == nil {
			c.link = c.to.nodes[received.Route().Worker(len(c.to.nodes))].Accept(c.from.id, received.Route(), c.back)
		}
		if c.link != nil {
			c.link.Receive(received)
		}
	})
}

func (c *pipe) Close() {
	c.carry(func() {
		if c.link != nil {
			c.link.Close()
		}
	})
}
