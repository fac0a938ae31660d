package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ringlog/meta"
)

// ConfirmedImage returns an image that has every change the controller had applied when it was called. It fails
// unless a majority of the voters serve that image, so a node that is cut off cannot vouch for an old one.
func (n *Node) ConfirmedImage(ctx context.Context) (*meta.Image, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	leader := n.image().ControllerID
	if leader < 0 {
		return nil, errors.New("the metadata quorum has no leader")
	}
	status, err := n.calls.progress.Call(ctx, leader, struct{}{})
	if err != nil || status.LeaderID != leader || !status.Current {
		return nil, fmt.Errorf("node %d does not respond as the controller", leader)
	}
	if len(n.Unconfirmed(ctx, status.Applied, []int32{n.id()}, 1)) > 0 {
		return nil, fmt.Errorf("this node has applied metadata up to %d of %d", n.image().Index, status.Applied)
	}
	image := n.image()
	voters, _ := image.Voters()
	if silent := n.Unconfirmed(ctx, status.Applied, voters, len(voters)/2+1); len(silent) > 0 {
		return nil, fmt.Errorf("voters %v do not respond with current metadata, which leaves no majority", silent)
	}
	return image, nil
}

// Unconfirmed asks nodes to confirm that they serve the metadata with that index. It returns nil as soon as enough
// have done so, and otherwise those that did not in time.
func (n *Node) Unconfirmed(ctx context.Context, index uint64, nodes []int32, enough int) (silent []int32) {
	type response struct {
		node int32
		err  error
	}
	responses := make(chan response, len(nodes))
	for _, node := range nodes {
		go func() {
			// Not cancelled by an early return, which would close a connection that can be reused.
			limited, cancel := context.WithTimeout(n.ctx, attemptTimeout)
			defer cancel()
			_, err := n.calls.await.Call(limited, node, index)
			responses <- response{node, err}
		}()
	}
	silent = slices.Clone(nodes)
	for range nodes {
		select {
		case <-ctx.Done():
			return silent
		case r := <-responses:
			if r.err == nil {
				silent = slices.DeleteFunc(silent, func(id int32) bool { return id == r.node })
			}
		}
		if len(nodes)-len(silent) >= enough {
			return nil
		}
	}
	return silent
}
