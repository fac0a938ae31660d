package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"ringlog/internal/cluster/restart"
	"ringlog/internal/cluster/rpc"
)

// announcementTimeout covers the time from the last CheckStop until the shutdown shows in the metadata.
const announcementTimeout = 10 * time.Second

func (n *Node) stopAnnounced() bool { return time.Since(n.began) < time.Duration(n.stopping.Load()) }

// CheckStop returns why this node should delay its shutdown, or nil. For a while afterwards, other nodes that ask
// learn that it is about to stop.
func (n *Node) CheckStop(ctx context.Context, names restart.Names) error {
	n.stopping.Store(int64(time.Since(n.began) + announcementTimeout))
	others := slices.DeleteFunc(restart.Needed(n.image()), func(id int32) bool { return id == n.id() })
	peers := n.askPeers(ctx, others)
	if restart.AllStop(peers) || len(restart.Partners(n.image(), n.id())) == 0 {
		return nil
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

func (n *Node) askPeers(ctx context.Context, nodes []int32) map[int32]restart.Peer {
	stopping, failures := n.calls.stopping.CallEach(ctx, nodes, struct{}{})
	peers := map[int32]restart.Peer{}
	for _, id := range nodes {
		switch err := failures[id]; {
		case err != nil && !errors.Is(err, rpc.ErrUnsupported):
			peers[id] = restart.Silent
		case stopping[id]:
			peers[id] = restart.Stopping
		default:
			peers[id] = restart.Running
		}
	}
	return peers
}
