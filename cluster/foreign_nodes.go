package cluster

import (
	"maps"
	"slices"
	"sync"
	"time"

	"ringlog/cluster/peer"
	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// strangers has the nodes of other clusters that have lately dialed this node as one of their voters, and those on the
// other side of a split.
type strangers struct {
	sync.Mutex
	seen    map[adminwire.Stranger]time.Duration
	relayed []adminwire.Stranger // the controller's
}

// voterAt is peer.Options.Seeking.
func (n *Node) voterAt(address string) *int32 {
	image := n.options.Stored
	if n.quorum.Load() != nil {
		image = n.image()
	}
	for _, m := range image.Members() {
		if m.Voter && m.PeerAddress == address {
			return &m.ID
		}
	}
	return nil
}

// supplants reports whether self has taken the place of a voter of the caller's cluster. An address that was merely
// reused has another node id, and a recovery is deliberate.
func supplants(self, caller peer.Identity, sought int32) bool {
	if sought != self.NodeID || self.ClusterID == "" || caller.ClusterID == "" {
		return false
	}
	return caller.ClusterID != self.ClusterID || caller.Generation != self.Generation && !self.Recovered && !caller.Recovered
}

// noteSought is peer.Options.Sought.
func (n *Node) noteSought(caller peer.Identity, sought int32) {
	self := n.greeting()
	if split := sought == self.NodeID && splits(self, caller); split || supplants(self, caller, sought) {
		n.noteStranger(adminwire.Stranger{NodeID: caller.NodeID, Address: caller.Address, ClusterID: caller.ClusterID, Voter: sought, Split: split})
	}
}

// noteFound is peer.Options.Found.
func (n *Node) noteFound(node peer.Identity, sought int32) {
	if sought == node.NodeID && splits(n.greeting(), node) {
		n.noteSplit(node)
	}
}

// splits reports whether other serves the same cluster on the other side of a recovery. A node that was merely left behind
// has no quorum.
func splits(self, other peer.Identity) bool {
	return self.ClusterID != "" && other.ClusterID == self.ClusterID && other.Generation != self.Generation && self.HasQuorum && other.HasQuorum &&
		(self.Recovered || other.Recovered)
}

func (n *Node) noteSplit(other peer.Identity) {
	n.noteStranger(adminwire.Stranger{NodeID: other.NodeID, Address: other.Address, ClusterID: other.ClusterID, Voter: other.NodeID, Split: true})
}

func (n *Node) noteStranger(stranger adminwire.Stranger) {
	s := &n.strangers
	s.Lock()
	defer s.Unlock()
	if s.seen == nil {
		s.seen = make(map[adminwire.Stranger]time.Duration)
	}
	if _, known := s.seen[stranger]; known || len(s.seen) < meta.MembersMax {
		s.seen[stranger] = n.now()
	}
}

func (n *Node) ownStrangers() []adminwire.Stranger {
	s := &n.strangers
	s.Lock()
	defer s.Unlock()
	maps.DeleteFunc(s.seen, func(_ adminwire.Stranger, at time.Duration) bool { return n.now() > at+conflictLifetime })
	return slices.Collect(maps.Keys(s.seen))
}

// Strangers returns the nodes of other clusters that take this node or the controller for one of their voters. A node
// may be listed twice.
func (n *Node) Strangers() []adminwire.Stranger {
	own, image := n.ownStrangers(), n.image()
	n.strangers.Lock()
	defer n.strangers.Unlock()
	return slices.DeleteFunc(append(own, n.strangers.relayed...), func(s adminwire.Stranger) bool { // it has joined since
		m, _ := image.Member(s.NodeID)
		b, registered := image.Node(s.NodeID)
		return registered && !b.Fenced && m.PeerAddress == s.Address
	})
}
