package cluster

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"slices"

	"ringlog/cluster/peer"
	"ringlog/cluster/rpc"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/raftctl"
)

// digestAttempts bounds the wait for a moment at which the metadata is not changing.
const digestAttempts = 8

// checkHistory compares the metadata log with that of a quorum that is running without this node, before this node
// can vote. A log from a newer copy than the others' could otherwise win an election and undo what they committed.
// Without such a quorum, raft's own comparison of the logs applies.
func (n *Node) checkHistory(ctx context.Context, quorum *raftctl.Controller) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	history, err := quorum.History(ctx)
	if err != nil || !quorum.Image().Clustered() {
		return nil
	}
	addresses := n.knownAddresses()
	verdicts := make(chan *bool, len(addresses))
	for _, address := range addresses {
		n.running.Go(func() { verdicts <- n.askHistory(ctx, address, history) })
	}
	for range addresses {
		if conflicts := <-verdicts; conflicts != nil && *conflicts {
			return fmt.Errorf("%w: the running quorum has other entries at or before index %d", raftctl.ErrDiverged, history.Last.Index)
		} else if conflicts != nil {
			break
		}
	}
	return nil
}

// askHistory returns nil if the node at address cannot tell.
func (n *Node) askHistory(ctx context.Context, address string, history raftctl.History) (conflicts *bool) {
	caller := peer.NewCaller(func(ctx context.Context, _ int32) (net.Conn, error) {
		conn, _, err := n.transport.Connect(ctx, address, channelCall)
		return conn, err
	})
	defer caller.Close()
	conflicts, _ = rpc.Remote[raftctl.History, *bool](&rpc.Endpoint{Send: caller.Call}, rpc.History).Call(ctx, -1, history)
	return conflicts
}

func (n *Node) serveHistory(ctx context.Context, other raftctl.History) (conflicts bool, err error) {
	if _, err := n.attempt(ctx, meta.DeleteTopics{}); err != nil {
		return false, err
	}
	return n.quorum.Load().Conflicts(ctx, other)
}

// digest identifies the content of the metadata at one index.
type digest struct {
	Index uint64
	Sum   [sha256.Size]byte
}

func digestOf(image *meta.Image) digest {
	return digest{image.Index, sha256.Sum256(meta.AppendImage(nil, image))}
}

// checkDigest compares the current metadata with the controller's. Raft takes two logs for equal if their terms are,
// which copies from different times can satisfy by chance.
func (n *Node) checkDigest(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	for range digestAttempts {
		before := n.image()
		if before.ControllerID == n.id() {
			return nil // the others compare theirs with this one
		}
		theirs, err := n.calls.digest.Call(ctx, before.ControllerID, struct{}{})
		for _, image := range []*meta.Image{before, n.image()} {
			if err != nil {
				break
			}
			if image.Index == theirs.Index && digestOf(image) != theirs {
				return fmt.Errorf("%w: the metadata at index %d differs from that of node %d", raftctl.ErrDiverged, theirs.Index, before.ControllerID)
			} else if image.Index == theirs.Index {
				return nil
			}
		}
		pacing.Sleep(ctx, retryInterval/10)
	}
	n.log.Warn("could not compare the metadata with the controller's; restart this node if its disk was restored")
	return nil
}

// RejoinOptions configures Rejoin.
type RejoinOptions struct {
	// AnyGeneration permits joining a recovered cluster: see rejoinable.
	AnyGeneration bool
	// Preview only fetches the metadata, for a comparison. It must not be installed.
	Preview bool
}

// Rejoin returns current metadata for a member that discards its own and keeps its logs. It never founds a cluster.
//
// The node may keep its raft id. The other voters commit its join without it, so the snapshot holds every entry that
// it ever acknowledged and that counts, and starts in a term in which no election is left to decide.
func (n *Node) Rejoin(ctx context.Context, options RejoinOptions) (*raftctl.Snapshot, error) {
	defer n.endWait()
	addresses := n.knownAddresses()
	if options.AnyGeneration && !moved(n.options.Stored, n.identity()) { // the recovered node need not have been a voter
		for _, m := range n.options.Stored.Members() {
			addresses = append(addresses, m.PeerAddress)
		}
	}
	for self, began := n.identity(), n.now(); ; {
		seen, cause := n.survey(ctx, addresses...)
		if err := (view{self, n.options.Stored, seen}).checkRejoin(cause == nil); err != nil {
			return nil, err
		}
		sighted := seen
		if n.now() < began+attemptTimeout {
			seen = view{self, n.options.Stored, seen}.withoutOlderGenerations()
		}
		seen, refounded := view{self, n.options.Stored, seen}.rejoinable(options.AnyGeneration)
		cause = errors.Join(refounded, cause)
		members, err := chooseMembers(self, self.ClusterID, seen)
		if err != nil {
			return nil, err
		}
		for _, member := range members {
			snapshot, err := n.join(ctx, member.dialed, options)
			if final(err) {
				n.verified = members
				return snapshot, explainOtherDirectory(err)
			}
			cause = err
		}
		if cause = errors.Join(foreignPeer(self.ClusterID, sighted), cause); cause == nil {
			cause = errors.New("no peer belongs to this cluster")
		}
		if n.now() > attemptTimeout {
			n.reportWait("waiting for a majority of the other voters, to rejoin the cluster", cause)
		}
		if pacing.Sleep(ctx, retryInterval) != nil {
			return nil, fmt.Errorf("%w: %w", context.Cause(ctx), cause)
		}
	}
}

// explainOtherDirectory rewords errEmptyDirectory for a node that has data. A restored quorum may know only its earlier directory.
func explainOtherDirectory(err error) error {
	var rejection peer.Rejection
	if !errors.Is(err, errEmptyDirectory) || !errors.As(err, &rejection) {
		return err
	}
	return fmt.Errorf("the quorum knows this node by another data directory; start it with that one, and move those partitions to other brokers if this directory is to replace it, or set ringlog.discard.last.copies=true "+
		"if that is lost for good, which keeps this directory's logs as unlisted logs: %w", rejection)
}

// checkRejoin ends the wait of a node without metadata whose seeds serve another cluster. It cannot name a voter to them,
// so their status does not report it. A seed that has not responded may still have the metadata.
func (v view) checkRejoin(allSeedsResponded bool) error {
	if !allSeedsResponded || !v.self.NoMetadata || foreignPeer(v.self.ClusterID, v.seen) == nil {
		return nil
	}
	return v.checkCluster()
}

// foreignPeer names a listed peer that serves another cluster. The errors of peers that wait for the same reason would hide it.
func foreignPeer(clusterID string, seen []sighting) error {
	for _, s := range seen {
		if s.listed && s.HasQuorum && s.ClusterID != clusterID {
			return fmt.Errorf("this node has cluster id %s, but peer %s serves %s; %s", clusterID, s.dialed, s.ClusterID, foreignHint)
		}
	}
	return nil
}

// rejoinable returns the nodes whose metadata may replace this node's, and an error if a seed was left out because it
// founded the cluster again. A node that cannot read its metadata does not know its generation, and accepts any.
func (v view) rejoinable(anyGeneration bool) (nodes []sighting, refounded error) {
	var restored []sighting
	for _, s := range v.seen {
		switch {
		case s.ClusterID != v.self.ClusterID:
		case s.Generation == v.self.Generation:
			nodes = append(nodes, s)
		case !anyGeneration || !s.listed && !v.isInPlace(s):
		case s.Recovered || !v.image.Clustered():
			nodes = append(nodes, s)
		case v.wasFellow(s): // restored to before the recovery
			restored = append(restored, s)
		default:
			refounded = fmt.Errorf("peer %s belongs to a cluster that was founded separately with the same id, not recovered, and lacks this node's topics; "+
				"if it was restored from before a recovery instead, run ringlog cluster recover --join on its nodes; otherwise "+
				"stop its nodes, move their data directories aside and start them with the recovered node in peers, or, to do without this node's data, move its directory aside", s.dialed)
		}
	}
	if !slices.ContainsFunc(nodes, func(s sighting) bool { return s.HasQuorum || s.Generation != v.self.Generation }) {
		nodes = append(nodes, restored...)
	}
	return nodes, refounded
}

// withoutOlderGenerations gives the other voters of a recovered node time to elect a leader, before it gives up the recovery.
func (v view) withoutOlderGenerations() []sighting {
	if !v.self.Recovered || !slices.ContainsFunc(v.image.Members(), func(m meta.Member) bool { return m.Voter && m.ID != v.self.NodeID }) {
		return v.seen
	}
	return slices.DeleteFunc(slices.Clone(v.seen), func(s sighting) bool {
		return s.ClusterID == v.self.ClusterID && s.Generation != v.self.Generation && !s.Recovered
	})
}

// wasFellow is false for a cluster that was founded again, which has new directories, and for the original of a recovered
// copy, whose addresses that has forgotten.
func (v view) wasFellow(s sighting) bool {
	m, known := v.image.Member(s.NodeID)
	b, registered := v.image.Node(s.NodeID)
	return known && m.DirectoryID == s.DirectoryID && (m.PeerAddress == s.Address || m.PeerAddress == "" && registered && b.Host != "")
}

// isInPlace reports whether a member runs at its recorded address, and this node is not a copy elsewhere.
func (v view) isInPlace(s sighting) bool {
	m, known := v.image.Member(s.NodeID)
	return known && m.DirectoryID == s.DirectoryID && m.PeerAddress == s.Address && !moved(v.image, v.self)
}

// knownAddresses returns the seeds and the recorded addresses of the other voters, except those that may be the originals of a copy.
func (n *Node) knownAddresses() []string {
	self, addresses := n.identity(), slices.Clone(n.options.Seeds)
	stored := n.options.Stored
	for _, m := range stored.Members() {
		if m.Voter && !moved(stored, self) && n.mayDial(stored, m) {
			addresses = append(addresses, m.PeerAddress)
		}
	}
	slices.Sort(addresses)
	return slices.DeleteFunc(slices.Compact(addresses), func(address string) bool { return address == self.Address || address == "" })
}
