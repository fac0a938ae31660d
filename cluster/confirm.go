package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"ringlog/meta"
)

// ConfirmedImage returns an image that has every change the controller had applied when it was called. It fails
// unless a majority of the voters serve that image, so a node that is cut off cannot vouch for an old one.
func (n *Node) ConfirmedImage(ctx context.Context) (*meta.Image, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	began, leader := time.Now(), n.image().ControllerID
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
	follows := func(ctx context.Context, voter int32) bool { // a controller that was frozen may not know of its successor
		theirs, err := n.calls.progress.Call(ctx, voter, struct{}{})
		return err == nil && theirs.Term <= status.Term && n.serves(ctx, voter, status.Applied)
	}
	if silent := n.askUntilEnough(ctx, voters, len(voters)/2+1, follows); len(silent) > 0 {
		return nil, fmt.Errorf("voters %v do not respond with current metadata, which leaves no majority", silent)
	}
	n.confirmed.Store(&began)
	return image, nil
}

// SinceConfirmed returns the time since the start of the last successful ConfirmedImage. It does not block.
func (n *Node) SinceConfirmed() time.Duration {
	at, now := n.confirmed.Load(), time.Now()
	if at == nil {
		return math.MaxInt64
	}
	return max(now.Sub(*at), now.Round(0).Sub(*at)) // only the wall clock advances while the machine is suspended
}

// Unconfirmed asks nodes to confirm that they serve the metadata with that index. It returns nil as soon as enough
// have done so, and otherwise those that did not in time.
func (n *Node) Unconfirmed(ctx context.Context, index uint64, nodes []int32, enough int) (silent []int32) {
	return n.askUntilEnough(ctx, nodes, enough, func(ctx context.Context, node int32) bool { return n.serves(ctx, node, index) })
}

func (n *Node) serves(ctx context.Context, node int32, index uint64) bool {
	_, err := n.calls.await.Call(ctx, node, index)
	return err == nil
}

// askUntilEnough is Unconfirmed for any question.
func (n *Node) askUntilEnough(ctx context.Context, nodes []int32, enough int, ask func(context.Context, int32) bool) (silent []int32) {
	type response struct {
		node int32
		ok   bool
	}
	responses := make(chan response, len(nodes))
	for _, node := range nodes {
		go func() {
			// Not cancelled by an early return, which would close a connection that can be reused.
			limited, cancel := context.WithTimeout(n.ctx, attemptTimeout)
			defer cancel()
			responses <- response{node, ask(limited, node)}
		}()
	}
	silent = slices.Clone(nodes)
	for range nodes {
		select {
		case <-ctx.Done():
			return silent
		case r := <-responses:
			if r.ok {
				silent = slices.DeleteFunc(silent, func(id int32) bool { return id == r.node })
			}
		}
		if len(nodes)-len(silent) >= enough {
			return nil
		}
	}
	return silent
}
