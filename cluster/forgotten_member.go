package cluster

import (
	"context"
	"errors"
	"fmt"

	"ringlog/cluster/peer"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/raftctl"
)

// A quorum that was restored to before a node joined sends it nothing, or takes it for retired once another node has its
// incarnation. Such a node has to ask.

// checkOutcast compares the metadata of a node that hears from no controller with that of any quorum that it can reach.
func (n *Node) checkOutcast(quorum *raftctl.Controller) error {
	if err := n.checkHistory(n.ctx, quorum); err != nil {
		return err
	}
	if quorum.Status().LeaderID >= 0 {
		return nil
	}
	seen, _ := n.survey(n.ctx, n.knownAddresses()...) // the quorum may have compacted the entries that would differ
	for _, member := range (view{n.identity(), n.image(), seen}).members() {
		if member.HasQuorum {
			_, _, err := n.compareWith(n.ctx, member.Identity)
			return err
		}
	}
	return nil
}

// compareWith returns raftctl.ErrDiverged if the quorum of a member lacks changes that this node has applied. done is
// false if another attempt may find out more. quorum is nil if the member has not sent its metadata.
func (n *Node) compareWith(ctx context.Context, member peer.Identity) (quorum *meta.Image, done bool, err error) {
	own := n.image() // first, so that the preview cannot be older
	snapshot, err := n.join(ctx, member.Address, RejoinOptions{Preview: true})
	if err != nil {
		return nil, final(err), nil
	}
	quorum, err = meta.DecodeImage(snapshot.Image)
	if err == nil && quorum.LacksChangesOf(own) && !replacedIn(quorum, n.identity()) {
		return quorum, true, fmt.Errorf("%w: the quorum of node %d lacks changes that this node has", raftctl.ErrDiverged, member.NodeID)
	}
	return quorum, true, nil
}

// replacedIn reports whether a directory that joined after the histories parted has taken this node's id.
func replacedIn(quorum *meta.Image, self peer.Identity) bool {
	m, known := quorum.Member(self.NodeID)
	return known && m.DirectoryID != self.DirectoryID && m.Incarnation >= self.Incarnation
}

// explainRetirement returns why this node must stop after a member has rejected it as retired.
func (n *Node) explainRetirement(member peer.Identity) error {
	ctx, cancel := context.WithTimeout(n.ctx, proposalTimeout)
	defer cancel()
	for {
		quorum, done, err := n.compareWith(ctx, member)
		if errors.Is(err, raftctl.ErrDiverged) {
			return err
		}
		if done || pacing.Sleep(ctx, retryInterval) != nil {
			return retirement(n.id(), quorum, n.services.Load())
		}
	}
}
