package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ringlog/cluster/peer"
	"ringlog/meta"
)

// retiredError is ErrRetired with advice that is safe whatever has become of the other copies.
type retiredError struct{}

func (retiredError) Unwrap() error { return ErrRetired }

func (retiredError) Error() string {
	return "this node was decommissioned or replaced; its data directory may have the only copy of some records, so do not delete it; " +
		"with all its disks mounted, run ringlog cluster recover --join --data-dir DIRECTORY and start the node again, which makes it a member and keeps the records that the cluster lacks; " +
		`if the node last ran without this disk, it has a newer directory under the mount point: see "Replaced directories" in docs/operating/recovery.md`
}

// decommissionedError is ErrRetired for a node that has nothing left to lose.
type decommissionedError struct{ retiredError }

func (decommissionedError) Error() string {
	return "this node was decommissioned and has handed over all its records; disable its service, and then its data directories can be deleted"
}

// IsDecommissioned reports whether err is the planned end of a node that has handed over all its records.
func IsDecommissioned(err error) bool { return errors.Is(err, decommissionedError{}) }

// retirement returns the error that stops a retired node. quorum is nil if it is unknown, and services during startup.
func retirement(node int32, quorum *meta.Image, services *Services) error {
	if quorum == nil || services == nil || services.Evacuated == nil {
		return retiredError{}
	}
	if _, replaced := quorum.Member(node); replaced || !services.Evacuated() {
		return retiredError{}
	}
	return decommissionedError{}
}

// checkOtherCopies keeps an empty directory from retiring a member's while the other copies are only known from the
// metadata. They may be missing too, as when several hosts start without their mounts.
func (n *Node) checkOtherCopies(ctx context.Context, node peer.Identity) error {
	image := n.image()
	if m, known := image.Member(node.NodeID); !known || m.DirectoryID == node.DirectoryID {
		return nil
	}
	var addresses []string
	for _, b := range image.Nodes() {
		if at, known := n.lookup(b.ID); known && b.ID != node.NodeID {
			addresses = append(addresses, at.Address)
		}
	}
	bounded, cancel := context.WithTimeout(ctx, rivalTimeout)
	defer cancel()
	seen, _ := n.survey(bounded, addresses...)
	self := n.greeting()
	if _, err := n.attempt(ctx, meta.DeleteTopics{}); err != nil { // brokers that have just started may have reported lost logs
		return err
	}
	return view{self, n.image(), seen}.checkOtherCopies(node.NodeID)
}

// VouchForLogs says that this broker has started, and that the metadata knows what its replicas lack.
func (n *Node) VouchForLogs() { n.logsChecked.Store(true) }

// ReplicasCompared reports whether no other broker can have committed records that the leaders of this broker's
// partitions lack.
func (n *Node) ReplicasCompared(ctx context.Context) bool {
	image := n.image()
	others, inSync := otherReplicas(image, n.id())
	return inSync && len(n.Unconfirmed(ctx, image.Index, others, len(others))) == 0 // a dead broker stays in the ISR until it is fenced
}

// otherReplicas returns the brokers that share a partition with node, if all of them are in sync with a leader.
func otherReplicas(image *meta.Image, node int32) (others []int32, inSync bool) {
	for _, p := range image.Partitions() {
		if !slices.Contains(p.Replicas, node) {
			continue
		}
		for _, id := range p.Replicas {
			switch {
			case id == node:
			case p.Leader == meta.NoLeader || !slices.Contains(p.ISR, id):
				return nil, false
			case !slices.Contains(others, id):
				others = append(others, id)
			}
		}
	}
	return others, true
}

// checkOtherCopies returns meta.ErrLastCopy only if waiting cannot help. Partitions that the metadata itself shows to
// have no other copy are left to meta.JoinCluster. After a recovery that left them no eligible replica, they stay offline
// until an operator accepts the loss.
func (v view) checkOtherCopies(node int32) error {
	present, empty := map[int32]bool{v.self.NodeID: true}, map[int32]bool{}
	checked := map[int32]bool{v.self.NodeID: !v.self.UncheckedLogs}
	for _, s := range v.seen {
		m, _ := v.image.Member(s.NodeID)
		present[s.NodeID] = present[s.NodeID] || s.DirectoryID == m.DirectoryID
		checked[s.NodeID] = checked[s.NodeID] || s.DirectoryID == m.DirectoryID && !s.UncheckedLogs
		empty[s.NodeID] = s.ClusterID == ""
	}
	for topic, p := range v.image.Partitions() {
		others := slices.DeleteFunc(slices.Concat(p.ISR, p.ELR), func(id int32) bool { return id == node })
		covers := func(id int32) bool {
			return checked[id] && !v.image.OnOfflineDisk(p, id) || present[id] && !mayBeComplete(p, node)
		}
		if !slices.Contains(p.Replicas, node) || len(others) == 0 || slices.ContainsFunc(others, covers) {
			continue
		}
		cause := fmt.Sprintf("the previous data directory of node %d may have the last copy of %s-%d, because nodes %v", node, topic.Name, p.ID, others)
		if slices.ContainsFunc(others, func(id int32) bool { return present[id] }) {
			return fmt.Errorf("%s are absent or starting, or have a failed or restored disk; check the mount and wait until they run; "+
				"if this persists and the disk is lost for good, set ringlog.discard.last.copies=true", cause)
		}
		if slices.ContainsFunc(others, func(id int32) bool { return !empty[id] }) {
			return fmt.Errorf("%s do not respond with theirs; check the mount and start them, or set ringlog.discard.last.copies=true if the disk is lost for good", cause)
		}
		return fmt.Errorf("%w: %s have started without theirs", meta.ErrLastCopy, cause)
	}
	return nil
}

// mayBeComplete reports whether a replica has all committed records, or has missed the comparison that would show it.
func mayBeComplete(p *meta.Partition, node int32) bool {
	review, _ := p.Review(node)
	return slices.Contains(slices.Concat(p.ISR, p.ELR, p.Uncompared), node) || review.Winner != meta.Winner{} && !review.Accepted
}
