package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"ringlog/internal/cluster/peer"
	"ringlog/meta"
)

// securityWitness tells each peer what it has recorded about itself, so that it notices a restore of its own record.
// Only a node itself writes that record, so another node's settings cannot stop it.
type securityWitness struct{ node *Node }

// images includes the metadata from before the startup, which a restored quorum may have replaced since.
func (w securityWitness) images() []*meta.Image {
	if w.node.quorum.Load() == nil {
		return []*meta.Image{w.node.options.Stored}
	}
	return []*meta.Image{w.node.image(), w.node.options.Stored}
}

// RecordedAt implements peer.Witness. Restored nodes may have other addresses than the metadata has.
func (w securityWitness) RecordedAt(address string) peer.Recorded {
	if seen := w.node.surveyed.Load(); seen != nil && w.node.protections.Load() == nil { // only startup keeps it current
		for _, s := range *seen {
			if s.dialed == address || s.Address == address {
				return w.RecordedFor(s.Identity)
			}
		}
	}
	for _, m := range w.images()[0].Members() {
		if m.PeerAddress == address {
			return w.RecordedFor(peer.Identity{NodeID: m.ID, DirectoryID: m.DirectoryID})
		}
	}
	return peer.Recorded{}
}

// RecordedFor implements peer.Witness.
func (w securityWitness) RecordedFor(node peer.Identity) peer.Recorded {
	var elements []string
	for _, image := range w.images() {
		if m, _ := image.Member(node.NodeID); m.DirectoryID == node.DirectoryID {
			elements = append(elements, image.RecordedProtections(node.NodeID)...)
		}
	}
	if len(elements) == 0 {
		return peer.Recorded{}
	}
	slices.Sort(elements)
	return peer.Recorded{DirectoryID: node.DirectoryID, Protections: strings.Join(slices.Compact(elements), ",")}
}

// CheckRecorded implements peer.Witness.
func (w securityWitness) CheckRecorded(from peer.Identity, recorded peer.Recorded) {
	guard, self := w.node.options.Security, w.node.identity()
	if guard == nil || recorded.DirectoryID != self.DirectoryID || !knowsPastOf(from, self) {
		return
	}
	if err := guard.CheckOwn(recorded.Protections); err != nil {
		w.node.fail(fmt.Errorf("node %d has a newer record of this node's security: %w", from.NodeID, err))
	}
}

// knowsPastOf is false if the witness may have its record from a copy of the node, as in a rehearsal.
func knowsPastOf(witness, node peer.Identity) bool {
	switch {
	case witness.ClusterID != node.ClusterID || witness.DirectoryID == node.DirectoryID:
		return false
	case witness.Generation == node.Generation:
		return true
	}
	return !meta.IsCopyGeneration(witness.Generation) && !meta.IsCopyGeneration(node.Generation) && (node.Recovered || !witness.Recovered)
}

// SendSecurityRecords is for a node that exits before New because it lacks its security. Restored members may be
// running with the same settings. It opens no port, and needs only Self, Stored, TLS and Access.
func SendSecurityRecords(ctx context.Context, options Options) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	options.Self.Generation, options.Self.Recovered = options.Stored.Generation(), options.Stored.ProducerIDFloor() > 0
	n := &Node{options: options}
	n.self.Store(&options.Self)
	transport := peer.New(peer.Options{Self: n.identity, Witness: securityWitness{n}, TLS: options.TLS, Access: options.Access})
	var dials sync.WaitGroup
	for _, m := range options.Stored.Members() {
		if m.ID != n.id() && len(options.Stored.RecordedProtections(m.ID)) > 0 {
			dials.Go(func() { _, _ = transport.Observe(ctx, m.PeerAddress, channelProbe) })
		}
	}
	dials.Wait()
}
