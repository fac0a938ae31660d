package replication

import (
	"maps"
	"slices"
	"time"
)

const (
	keepaliveInterval = time.Second
	// linkTimeout is how long a link may be silent before it is closed.
	linkTimeout = 6 * time.Second
)

// Conn carries the frames of one Link, in order. Its methods must not block or call back into the Node.
type Conn interface {
	// Send takes ownership of f and releases it after writing or dropping it.
	Send(f *Frame)
	Close()
}

// Link is one connection from a follower broker to a leader broker. It carries all partitions between two of their workers.
// It belongs to its Node.
type Link struct {
	// Broker is the other end.
	Broker int32

	node            *Node
	conn            Conn
	siblings        int // of a follower: about how many links it has to this leader
	route           Route
	dialed          bool // this is the follower's end
	closed          bool
	heardAt, sentAt time.Duration
	progressAt      time.Duration // on Node.running: when a follower last reported a higher end
	out             *Frame        // control entries that flush will send
	lanes           [laneCount]lane
	withheld        int64 // credit of the throttled lane that the follower does not allow to be used now
	// ticket is the last one received: the one to echo on a follower, the one echoed on a leader.
	ticket, ticketSent uint64

	feeds     map[uint64]*feed     // of a leader, by cursor
	followers map[uint64]*follower // of a follower, by cursor
}

// Accept takes a connection that a follower has dialed. It replaces an earlier one from the same broker on the same route.
func (n *Node) Accept(broker int32, route Route, conn Conn) *Link {
	if old := n.findLink(broker, route, false); old != nil {
		old.Close()
	}
	l := &Link{Broker: broker, node: n, route: route, conn: conn, heardAt: n.now, feeds: make(map[uint64]*feed)}
	n.links = append(n.links, l)
	return l
}

// linkTo returns the link to a leader, and dials if there is none.
func (n *Node) linkTo(broker int32, route Route) *Link {
	l := n.findLink(broker, route, true)
	if l == nil {
		l = &Link{Broker: broker, node: n, route: route, dialed: true, heardAt: n.now, followers: make(map[uint64]*follower)}
		l.siblings = max(n.team.size, n.workersOf(broker))
		if l.conn = n.options.Dial(l); route != (Route{}) {
			l.queue(entry{kind: kindRoute, positions: positions{start: int64(route.follower), end: int64(route.leader)}})
		}
		n.links = append(n.links, l)
	}
	return l
}

func (n *Node) findLink(broker int32, route Route, dialed bool) *Link {
	for _, l := range n.links {
		if l.Broker == broker && l.route == route && l.dialed == dialed && !l.closed {
			return l
		}
	}
	return nil
}

// Receive takes ownership of the next frame from the other end.
func (l *Link) Receive(f *Frame) {
	l.heardAt = l.node.now
	switch {
	case l.closed:
		f.Release()
	case l.dialed:
		l.receiveFromLeader(f)
	default:
		l.receiveFromFollower(f)
	}
}

// Close ends the link. The owner of the Node calls it when the connection fails.
func (l *Link) Close() {
	if l.closed {
		return
	}
	l.closed = true
	l.conn.Close()
	for _, cursor := range slices.Sorted(maps.Keys(l.feeds)) {
		l.feeds[cursor].close()
	}
	for _, cursor := range slices.Sorted(maps.Keys(l.followers)) {
		l.followers[cursor].p.retry()
	}
}

// pending returns the frame that the next flush sends.
func (l *Link) pending() *Frame {
	if l.out == nil {
		l.out = newFrame()
	}
	return l.out
}

func (l *Link) queue(e entry) {
	if l.closed {
		return
	}
	f := l.pending()
	if f.entries = append(f.entries, e); len(f.entries) == frameEntriesMax {
		l.sendPending()
	}
}

func (l *Link) sendPending() {
	if f := l.out; f != nil {
		l.out = nil
		l.send(f)
	}
}

func (l *Link) send(f *Frame) {
	if f.ticket = l.node.ticket; l.dialed {
		f.ticket, f.withheld = l.ticket, l.withheld
	}
	l.sentAt, l.ticketSent = l.node.now, f.ticket
	l.conn.Send(f)
}

func (l *Link) flush() {
	for id := range laneCount {
		if l.dialed {
			l.grant(id)
		} else {
			l.startRead(id)
		}
	}
	l.sendPending()
}

func (l *Link) tick() {
	l.requeueThrottled()
	for id := range laneCount {
		l.abandonStalledRead(id)
		l.releaseStalledAppends(id)
	}
	switch now := l.node.now; {
	case l.closed:
	case now-l.heardAt > linkTimeout:
		l.node.options.Logger.Warn("replication link timed out", "broker", l.Broker)
		l.Close()
	case now-l.sentAt >= keepaliveInterval:
		l.pending()
	}
}
