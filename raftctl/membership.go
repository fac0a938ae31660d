package raftctl

import (
	"context"
	"errors"
	"fmt"

	"ringlog/meta"
	"ringlog/raftctl/raftnode"
)

// Snapshot is the committed metadata from which a new member starts: see Options.Join.
type Snapshot struct {
	ClusterID string
	Term      uint64 // of the entry at the image's index
	Image     []byte
}

// Snapshot returns the current metadata for a node that has just joined.
func (c *Controller) Snapshot(ctx context.Context) (Snapshot, error) {
	taken := make(chan Snapshot, 1)
	err := c.input(ctx, func(node *raftnode.Node) {
		defer close(taken)
		term, _ := node.Applied()
		taken <- Snapshot{ClusterID: c.options.ClusterID, Term: term, Image: meta.AppendImage(nil, node.Image())}
	})
	if err != nil {
		return Snapshot{}, err
	}
	return <-taken, nil
}

// createJoined makes the file of a new member.
func createJoined(dir string, who identity, from *Snapshot, replace bool) error {
	image, err := meta.DecodeImage(from.Image)
	if err != nil {
		return fmt.Errorf("raftctl: snapshot from the cluster: %w", err)
	}
	first := snapshot{at: position{image.Index, from.Term}, voters: raftnode.ConfState(image).Voters, image: from.Image}
	if !replace {
		return createStore(dir, who, first)
	}
	if err := errors.Join(keepCopy(Path(dir), nextDiscardedPath(dir)), stageStore(dir, who, first)); err != nil {
		return err
	}
	return commitStore(dir)
}

// PeerDied reports that a broker's process is gone. If it led the quorum, an election starts early.
func (c *Controller) PeerDied(ctx context.Context, broker int32) error {
	return c.input(ctx, func(node *raftnode.Node) { node.PeerDied(broker) })
}

// Resign starts to transfer the leadership of the quorum. It returns false if this broker does not lead, or if no
// other voter can.
func (c *Controller) Resign(ctx context.Context) bool {
	started := make(chan bool, 1)
	return c.input(ctx, func(node *raftnode.Node) { defer close(started); started <- node.Resign() }) == nil && <-started
}

// ResignTo starts to transfer the leadership of the quorum to a voter. It returns false if this broker does not lead.
func (c *Controller) ResignTo(ctx context.Context, voter int32) bool {
	started := make(chan bool, 1)
	return c.input(ctx, func(node *raftnode.Node) { defer close(started); started <- node.ResignTo(voter) }) == nil && <-started
}
