package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"

	"ringlog/cluster/peer"
	"ringlog/meta"
	"ringlog/raftctl"
)

// The node's own channels. Only probe and join are open to nodes outside the cluster.
const (
	channelProbe = "probe"
	channelJoin  = "join"
	channelRaft  = "raft"
	channelCall  = "call"
)

// ErrRetired stops a node whose data directory is no longer part of the cluster. Its text is part of the handshake, so
// operators get that of retiredError.
const ErrRetired peer.Rejection = "this node was decommissioned or replaced; to join again, start it with an empty data directory"

var (
	errStarting        = errors.New("the node is still starting")
	errOtherServer     = errors.New("another node is at that address")
	errOtherGeneration = errors.New("the nodes belong to different generations of the cluster; run ringlog cluster recover --join on the outdated one, which keeps its logs")
)

func (n *Node) route(from peer.Identity, channel string) (peer.Handler, error) {
	n.noteCaller(from)
	switch self := n.identity(); {
	case channel == channelProbe:
		return nil, nil
	case n.quorum.Load() == nil || !n.image().Clustered():
		return nil, errStarting
	case n.checkLevel(from) != nil:
		return nil, n.checkLevel(from)
	case channel == channelJoin:
		return n.serveJoin, nil
	case from.ClusterID != self.ClusterID:
		n.warn.Warn("rejected a peer with the wrong cluster id", "address", from.Address, "cluster", from.ClusterID)
		return nil, fmt.Errorf("wrong cluster id: node %d belongs to cluster %s", self.NodeID, self.ClusterID)
	case from.Generation != self.Generation:
		n.warn.Warn("rejected a peer from another generation of the cluster", "node", from.NodeID, "address", from.Address)
		return nil, errOtherGeneration
	case n.image().Retired(from.NodeID, from.Incarnation):
		return nil, ErrRetired
	}
	if original, found := n.rival(n.ctx, from, rivalTimeout); found && original.DirectoryID == from.DirectoryID {
		n.warn.Warn("rejected a copy of a running node", "node", from.NodeID, "address", from.Address, "original", original.Address)
		return nil, errCopy
	}
	switch channel {
	case channelRaft:
		n.learn(from)
		return n.serveRaft, nil
	case channelCall:
		return peer.CallHandler(n.serveCall).Serve, nil
	}
	services := n.services.Load()
	if services == nil {
		return nil, errStarting
	}
	serve := services.Channels[channel]
	if serve == nil {
		return nil, fmt.Errorf("unknown channel %.40q", channel)
	}
	return func(_ context.Context, from peer.Identity, conn net.Conn) error { serve(from.NodeID, conn); return nil }, nil
}

// Dial opens a connection to one of a node's Services.Channels.
func (n *Node) Dial(ctx context.Context, node int32, channel string) (net.Conn, error) {
	want, known := n.lookup(node)
	if !known {
		return nil, fmt.Errorf("node %d is not a member of the cluster", node)
	}
	image := n.image()
	if m, _ := image.Member(node); want.ClusterID == "" && !n.mayDial(image, m) { // only a handshake sets ClusterID
		return nil, fmt.Errorf("dial node %d at %s: %w", node, want.Address, errUnconfirmedAddress)
	}
	conn, found, err := n.transport.Connect(ctx, want.Address, channel)
	if found != (peer.Identity{}) && found.DirectoryID != want.DirectoryID || found.ClusterID != "" && !sameHistory(found, n.identity()) {
		if err == nil {
			_ = conn.Close()
		}
		if own := n.identity().ClusterID; found.ClusterID != "" && found.ClusterID != own {
			return nil, fmt.Errorf("dial node %d at %s: %w: it belongs to cluster %s, not %s; check its address and mount, or see docs/operating/recovery.md#a-cluster-that-was-founded-again",
				node, want.Address, errOtherServer, found.ClusterID, own)
		}
		return nil, fmt.Errorf("dial node %d at %s: %w", node, want.Address, errOtherServer)
	}
	if found != (peer.Identity{}) {
		n.mu.Lock()
		n.levels[node] = supportedLevel(found)
		n.mu.Unlock()
	}
	if err == nil && n.checkLevel(found) != nil {
		_ = conn.Close()
		return nil, n.checkLevel(found)
	}
	if errors.Is(err, ErrRetired) {
		n.retiring.Do(func() { n.fail(n.explainRetirement(found)) })
	}
	if errors.Is(err, errCopy) && n.epoch.Load() == 0 { // a registered broker stops only if metadata says so
		n.fail(fmt.Errorf("%w: %w", meta.ErrDuplicateNode, err))
	}
	return conn, err
}

// lookup returns where a node is. A handshake takes precedence over the image, so that a quorum can form after
// addresses have changed.
func (n *Node) lookup(node int32) (peer.Identity, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	image := n.image()
	if heard, ok := n.addresses[node]; ok && !image.Retired(node, heard.Incarnation) {
		return heard, true
	}
	m, ok := image.Member(node)
	return peer.Identity{DirectoryID: m.DirectoryID, Address: m.PeerAddress}, ok
}

// QuorumStatus returns the leader's view of the quorum, or this node's if the leader cannot be reached.
func (n *Node) QuorumStatus() raftctl.Status {
	ctx, cancel := context.WithTimeout(n.ctx, attemptTimeout)
	defer cancel()
	if status, err := n.calls.progress.Call(ctx, n.image().ControllerID, struct{}{}); err == nil {
		return status
	}
	return n.Status()
}
