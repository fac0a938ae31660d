package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"

	"ringlog/internal/cluster/peer"
	"ringlog/meta"
	"ringlog/raftctl"
)

type joinRequest struct {
	Voters            int32
	DiscardLastCopies bool
}

type joinResponse struct {
	Snapshot  raftctl.Snapshot
	Rejection peer.Rejection
	Duplicate bool // retrying will not help
	LastCopy  bool // nor here
}

var errEmptyDirectory = errors.New("the data directory is empty; check its mount and the node id, " +
	"or set ringlog.discard.last.copies=true if the disk is lost for good")

// final reports whether the outcome of an attempt to join is one that another attempt would not change.
func final(err error) bool {
	return err == nil || errors.Is(err, meta.ErrDuplicateNode) || errors.Is(err, raftctl.ErrWrongCluster) || errors.Is(err, errEmptyDirectory)
}

// seed is a node that answered at one of Options.Seeds.
type seed struct {
	peer.Identity
	dialed string
}

func (n *Node) probe(ctx context.Context, address string) (peer.Identity, error) {
	conn, found, err := n.transport.Connect(ctx, address, channelProbe)
	if err == nil {
		_ = conn.Close()
	}
	return found, err
}

// probeSeeds returns the seeds that answer, and why the others do not.
func (n *Node) probeSeeds(ctx context.Context) ([]seed, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	seeds, errs := make([]seed, len(n.options.Seeds)), make([]error, len(n.options.Seeds))
	var probes sync.WaitGroup
	for i, address := range n.options.Seeds {
		probes.Go(func() {
			if found, err := n.probe(ctx, address); err != nil {
				errs[i] = fmt.Errorf("peer %s is unreachable: %w", address, err)
			} else {
				seeds[i] = seed{found, address}
			}
		})
	}
	probes.Wait()
	return slices.DeleteFunc(seeds, func(s seed) bool { return s.dialed == "" }), errors.Join(errs...)
}

// learnFromSeeds finds members whose addresses have changed.
func (n *Node) learnFromSeeds(ctx context.Context) error {
	seeds, err := n.probeSeeds(ctx)
	for _, s := range seeds {
		if s.ClusterID == n.identity().ClusterID && !n.image().Retired(s.NodeID, s.Incarnation) {
			n.learn(s.Identity)
		}
	}
	return err
}

// Verify checks an existing data directory against the seeds before anything in it changes.
func (n *Node) Verify(ctx context.Context) error {
	self := n.identity()
	seeds, _ := n.probeSeeds(ctx)
	var foreign error
	var confirmed bool
	for _, s := range seeds {
		switch {
		case s.Identity == self || s.ClusterID == "":
		case s.ClusterID != self.ClusterID:
			foreign = wrongCluster(s, self.ClusterID)
		case s.NodeID == self.NodeID:
			return duplicate(s.Identity)
		default:
			confirmed = true
		}
	}
	if confirmed {
		return nil
	}
	return foreign
}

func wrongCluster(s seed, want string) error {
	return fmt.Errorf("%w: this node has cluster id %s, but peer %s has %s", raftctl.ErrWrongCluster, want, s.dialed, s.ClusterID)
}

func duplicate(other peer.Identity) error {
	return fmt.Errorf("%w: node %d is already running at %s; give each node its own node.id", meta.ErrDuplicateNode, other.NodeID, other.Address)
}

// Discover finds the cluster for an empty data directory and returns the metadata to start from. It returns nil if
// this node is to found the cluster: every seed has answered, none has data, and this one has the lowest id. A
// node that lost its disk thus cannot found a second cluster. clusterID, if set, is the only one to be joined.
func (n *Node) Discover(ctx context.Context, clusterID string) (*raftctl.Snapshot, error) {
	for cause := error(nil); ; {
		snapshot, err := n.discover(ctx, clusterID)
		if final(err) {
			return snapshot, err
		}
		if cause == nil || ctx.Err() == nil {
			cause = err
		}
		if n.now() > attemptTimeout {
			n.warn.Warn("waiting to join the cluster", "error", cause)
		}
		if !sleep(ctx, retryInterval) {
			return nil, fmt.Errorf("%w: %w", context.Cause(ctx), cause)
		}
	}
}

func (n *Node) discover(ctx context.Context, clusterID string) (*raftctl.Snapshot, error) {
	self := n.identity()
	seeds, err := n.probeSeeds(ctx)
	founder, listed := self.NodeID, len(n.options.Seeds) == 0
	var members []seed
	n.foundingLevel = meta.LevelMax
	for _, s := range seeds {
		switch {
		case s.Identity == self:
			listed = true
		case s.ClusterID != "" && clusterID != "" && s.ClusterID != clusterID:
			return nil, wrongCluster(s, clusterID)
		case s.NodeID == self.NodeID:
			return nil, duplicate(s.Identity)
		case s.ClusterID != "":
			members, clusterID = append(members, s), s.ClusterID
		}
		founder, n.foundingLevel = min(founder, s.NodeID), min(n.foundingLevel, supportedLevel(s.Identity))
	}
	for _, member := range members {
		var snapshot *raftctl.Snapshot
		if snapshot, err = n.join(ctx, member.dialed); final(err) {
			return snapshot, err
		}
	}
	switch {
	case err != nil:
		return nil, err
	case !listed:
		return nil, errors.New("no peer belongs to a cluster yet, and this node cannot found one because it is not in its own list of peers")
	case founder != self.NodeID:
		return nil, fmt.Errorf("node %d has not founded the cluster yet", founder)
	}
	return nil, nil
}

func (n *Node) join(ctx context.Context, address string) (*raftctl.Snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	conn, _, err := n.transport.Connect(ctx, address, channelJoin)
	if err != nil {
		return nil, err
	}
	peer.CloseWith(ctx, conn)
	if err := peer.WriteJSON(conn, joinRequest{n.options.Voters, n.options.DiscardLastCopies}); err != nil {
		return nil, err
	}
	switch response, err := peer.ReadJSON[joinResponse](conn, peer.FrameBytesMax); {
	case err != nil:
		return nil, fmt.Errorf("joining through %s: %w", address, err)
	case response.Duplicate:
		return nil, fmt.Errorf("%w: %w", meta.ErrDuplicateNode, response.Rejection)
	case response.LastCopy:
		return nil, fmt.Errorf("%w: %w", errEmptyDirectory, response.Rejection)
	case response.Rejection != "":
		return nil, fmt.Errorf("joining through %s: %w", address, response.Rejection)
	default:
		return &response.Snapshot, nil
	}
}

func (n *Node) serveJoin(ctx context.Context, from peer.Identity, conn net.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	peer.CloseWith(ctx, conn)
	request, err := peer.ReadJSON[joinRequest](conn, peer.GreetingBytesMax)
	if err != nil {
		return err
	}
	var response joinResponse
	if old, known := n.image().Member(from.NodeID); known && old.DirectoryID != from.DirectoryID {
		if found, _ := n.probe(ctx, old.PeerAddress); found.DirectoryID == old.DirectoryID {
			response.Duplicate, response.Rejection = true, peer.Rejection(fmt.Sprintf("node %d is already running at %s", old.ID, old.PeerAddress))
			return peer.WriteJSON(conn, response)
		}
	}
	if response.Snapshot, err = n.admit(ctx, from, request); err != nil {
		response.Rejection, response.LastCopy = peer.Rejection(err.Error()), errors.Is(err, meta.ErrLastCopy)
	}
	return peer.WriteJSON(conn, response)
}

// admit adds a node to the cluster once it has been reached at the address that it advertises.
func (n *Node) admit(ctx context.Context, node peer.Identity, request joinRequest) (raftctl.Snapshot, error) {
	found, err := n.probe(ctx, node.Address)
	if err == nil && found.DirectoryID != node.DirectoryID {
		err = errOtherServer
	}
	if err != nil {
		return raftctl.Snapshot{}, fmt.Errorf("the advertised peer address %s is unreachable from node %d: %w", node.Address, n.id(), err)
	}
	n.admitting.Lock()
	defer n.admitting.Unlock()
	command := meta.JoinCluster{
		ID: node.NodeID, DirectoryID: node.DirectoryID, PeerAddress: node.Address, Voters: request.Voters, KeepLastCopies: !request.DiscardLastCopies,
	}
	if _, err := n.attempt(ctx, command); err != nil {
		return raftctl.Snapshot{}, err
	}
	n.log.Info("node joined the cluster", "node", node.NodeID, "address", node.Address)
	return n.quorum.Load().Snapshot(ctx)
}
