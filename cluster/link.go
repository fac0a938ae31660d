package cluster

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"ringlog/cluster/controller"
	"ringlog/cluster/peer"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/raftctl"
)

const (
	linkQueue = 2048
	// The receiver of a link sends an empty frame every pingInterval. After linkTimeout without one the sender
	// reconnects, which recovers from a network partition sooner than TCP's retransmission would.
	pingInterval = time.Second
	linkTimeout  = 4 * time.Second
	redialMin    = 10 * time.Millisecond
	redialMax    = 500 * time.Millisecond
)

var errDropped = errors.New("message dropped")

// link carries raft messages to one node. It stays connected while idle, to notice at once when that process dies.
type link struct {
	node   int32
	queue  chan raftctl.Message
	redial signal
	stop   context.CancelFunc
	// gone is set while the node's port refuses connections. Timeouts prove nothing and never set it.
	gone      atomic.Pointer[controller.Process]
	connected atomic.Bool
	// accepted is set once the node has opened its own link to this process.
	accepted atomic.Bool
}

// learn records a member's address and makes sure that raft can respond to it.
func (n *Node) learn(member peer.Identity) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if member.NodeID != n.id() && len(n.links) < meta.MembersMax {
		n.addresses[member.NodeID] = member
		n.linkLocked(member.NodeID).redial.notify()
	}
}

func (n *Node) linkLocked(node int32) *link {
	if n.links[node] == nil {
		ctx, stop := context.WithCancel(n.ctx)
		l := &link{node: node, queue: make(chan raftctl.Message, linkQueue), redial: make(signal, 1), stop: stop}
		n.links[node] = l
		n.running.Go(func() { n.runLink(ctx, l) })
	}
	return n.links[node]
}

func (n *Node) updateLinks(image *meta.Image) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, m := range image.Members() {
		if m.ID != n.id() {
			n.linkLocked(m.ID)
		}
	}
	for node, l := range n.links {
		if _, member := image.Member(node); !member && image.Retired(node, n.addresses[node].Incarnation) {
			l.stop()
			delete(n.links, node)
			delete(n.addresses, node)
		}
	}
}

// gone returns the peers whose processes have evidently ended.
func (n *Node) gone() (gone []controller.Process) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.links {
		if process := l.gone.Load(); process != nil {
			gone = append(gone, *process)
		}
	}
	return gone
}

// Send implements raftctl.Transport.
func (n *Node) Send(messages []raftctl.Message) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, message := range messages {
		var queue chan raftctl.Message
		if l := n.links[message.To]; l != nil {
			queue = l.queue
		}
		select {
		case queue <- message:
		default:
			if message.Snapshot {
				go n.sent(message, errDropped)
			}
		}
	}
}

func (n *Node) sent(message raftctl.Message, err error) {
	if err != nil || message.Snapshot {
		_ = n.quorum.Load().Sent(n.ctx, message, err)
	}
}

func (n *Node) runLink(ctx context.Context, l *link) {
	var warned time.Time
	for pause := time.Duration(0); l.redial.wait(ctx, pause); pause = min(max(2*pause, redialMin), redialMax) {
		process := &controller.Process{ID: l.node}
		if b, ok := n.image().Node(l.node); ok {
			process.Epoch = b.Epoch // read first: a refusal says nothing about a later process
		}
		conn, err := n.Dial(ctx, l.node, channelRaft)
		if !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, errOtherServer) {
			process = nil
		}
		if before := l.gone.Swap(process); (before == nil) != (process == nil) {
			n.beat.notify()
			if process != nil {
				_ = n.quorum.Load().PeerDied(ctx, l.node)
			}
		}
		if err == nil {
			l.connected.Store(true)
			n.pump(ctx, l, conn)
			l.connected.Store(false)
			n.reach.notify()
			n.caller.Forget(l.node)
			pause = 0
			continue
		}
		if pause == redialMax && time.Since(warned) > time.Minute && n.image().Alive(l.node) && ctx.Err() == nil {
			warned = time.Now()
			n.log.Warn("peer is unreachable", "node", l.node, "error", err)
		}
		for range len(l.queue) {
			n.sent(<-l.queue, err)
		}
	}
}

// pump writes queued messages until the connection breaks.
func (n *Node) pump(ctx context.Context, l *link, conn net.Conn) {
	ctx, broken := context.WithCancel(ctx)
	defer broken()
	peer.CloseWith(ctx, conn)
	n.running.Go(func() {
		defer broken()
		for err := error(nil); err == nil; _, err = peer.ReadFrame(conn, 0) {
			_ = conn.SetReadDeadline(time.Now().Add(linkTimeout))
		}
	})
	for {
		select {
		case <-ctx.Done():
			return
		case message := <-l.queue:
			err := peer.WriteFrame(conn, message.Data)
			if n.sent(message, err); err != nil {
				return
			}
		}
	}
}

func (n *Node) serveRaft(ctx context.Context, from peer.Identity, conn net.Conn) error {
	n.mu.Lock()
	if l := n.links[from.NodeID]; l != nil {
		l.accepted.Store(true)
	}
	n.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	n.running.Go(func() {
		defer conn.Close() // a retired node reconnects and is told so
		for pacing.Sleep(ctx, pingInterval) == nil && !n.image().Retired(from.NodeID, from.Incarnation) {
			if peer.WriteFrame(conn) != nil {
				return
			}
		}
	})
	quorum, reader := n.quorum.Load(), bufio.NewReader(conn)
	for {
		data, err := peer.ReadFrame(reader, peer.FrameBytesMax)
		if err != nil {
			return err
		}
		if err := quorum.Receive(ctx, data); err != nil && ctx.Err() == nil && quorum.Err() == nil {
			return fmt.Errorf("%w: %w", peer.ErrMalformed, err)
		}
	}
}
