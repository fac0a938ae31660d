package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"ringlog/cluster/restart"
	"ringlog/cluster/rpc"
)

// announcementTimeout covers the time from the last check of a StopWait until the shutdown begins.
const announcementTimeout = 10 * time.Second

// stopState is this node's response to rpc.Stopping.
func (n *Node) stopState() restart.Peer {
	switch {
	case n.exiting.Load():
		return restart.Exiting
	case time.Since(n.began) < time.Duration(n.stopping.Load()):
		return restart.Stopping
	}
	return restart.Running
}

// AnnounceShutdown keeps other nodes from relying on this one while it hands over its partitions.
func (n *Node) AnnounceShutdown() { n.exiting.Store(true) }

// StopWait is the wait of a node whose stop has been decided. The zero value is ready to use.
type StopWait struct {
	// Announce tells other nodes that ask, until a while after the last check, that this one is about to stop.
	Announce bool

	full restart.FullStop
}

// Check is like CheckStop, but also passes if all nodes are being stopped.
func (w *StopWait) Check(ctx context.Context, n *Node, names restart.Names) error {
	if w.Announce {
		n.stopping.Store(int64(time.Since(n.began) + announcementTimeout))
	}
	peers := n.askPeers(ctx)
	if w.full.Observe(time.Since(n.began), n.image(), n.id(), peers) {
		return nil
	}
	return n.checkPartners(ctx, peers, names)
}

// CheckStop returns why this node should delay its shutdown, or nil. It changes nothing.
func (n *Node) CheckStop(ctx context.Context, names restart.Names) error {
	return n.checkPartners(ctx, n.askPeers(ctx), names)
}

func (n *Node) checkPartners(ctx context.Context, peers map[int32]restart.Peer, names restart.Names) error {
	if len(restart.Partners(n.image(), n.id())) == 0 {
		return nil
	}
	// The local metadata comes first, because a confirmation takes seconds to fail once the quorum has stopped.
	if err := restart.CheckPartners(n.image(), n.id(), peers, names); err != nil {
		return err
	}
	image, err := n.ConfirmedImage(ctx)
	if err != nil {
		return err
	}
	if err := restart.CheckPartners(image, n.id(), peers, names); err != nil {
		return err
	}
	return n.CheckLinks(ctx, append(restart.Partners(image, n.id()), n.id()))
}

func (n *Node) askPeers(ctx context.Context) map[int32]restart.Peer {
	nodes := slices.DeleteFunc(restart.Needed(n.image()), func(id int32) bool { return id == n.id() })
	peers, failures := n.calls.stopping.CallEach(ctx, nodes, struct{}{})
	for id, err := range failures {
		peers[id] = restart.Silent
		if errors.Is(err, rpc.ErrUnsupported) {
			peers[id] = restart.Running
		}
	}
	return peers
}
