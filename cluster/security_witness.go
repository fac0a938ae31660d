package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ringlog/cluster/peer"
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
	var address string
	for _, image := range w.images() {
		record := image.RecordedProtections(node.NodeID)
		if m, _ := image.Member(node.NodeID); m.DirectoryID == node.DirectoryID && len(record) > 0 {
			elements, address = append(elements, record...), cmp.Or(address, m.PeerAddress) // a clone has stored the original's address
		}
	}
	if len(elements) == 0 {
		return peer.Recorded{}
	}
	slices.Sort(elements)
	return peer.Recorded{DirectoryID: node.DirectoryID, Address: address, Protections: strings.Join(slices.Compact(elements), ",")}
}

// CheckRecorded implements peer.Witness.
func (w securityWitness) CheckRecorded(from peer.Identity, recorded peer.Recorded) {
	guard, self := w.node.options.Security, w.node.identity()
	if guard == nil || recorded.DirectoryID != self.DirectoryID || !knowsPastOf(from, self) {
		return
	}
	if !w.node.options.Restored && ranElsewhere(w.node.options.Stored, from, self, recorded.Address) {
		return
	}
	if err := guard.CheckOwn(recorded.Protections); err != nil {
		w.node.fail(fmt.Errorf("node %d at %q has a newer record of this node's security (if it runs on a copy of this cluster, stop it first): %w", from.NodeID, from.Address, err))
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

// ranElsewhere recognizes a cluster on cloned disks, which has the same ids and generation: neither the witness nor the
// writer of its record has the address that this node knows.
func ranElsewhere(stored *meta.Image, witness, node peer.Identity, writerAddress string) bool {
	own, _ := stored.Member(node.NodeID)
	other, _ := stored.Member(witness.NodeID)
	return writerAddress != node.Address && writerAddress != own.PeerAddress && other.PeerAddress != witness.Address
}
