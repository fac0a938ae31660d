package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"ringlog/cluster/peer"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/raftctl"
)

type joinRequest struct {
	Voters            int32
	DiscardLastCopies bool
	Role              Role
	// Preview asks for the metadata without joining.
	Preview bool `json:",omitempty"`
	// Protections repeats those of the handshake, which the node has checked.
	Protections string
	// KeepsSecurity is set by a node of release 0.8.0 that needs meta.FeatureKeptSecurity. This release raises the level instead.
	KeepsSecurity bool `json:",omitempty"`
	// Conflict makes the request a report, which is followed by a meta.Withdrawal and gets no response.
	Conflict *adminwire.MetadataConflict `json:",omitempty"`
}

type joinResponse struct {
	Snapshot  raftctl.Snapshot
	Rejection peer.Rejection
	Duplicate bool // retrying will not help
	LastCopy  bool // nor here
	WrongRole bool // nor here
	// NotFinalized rejects joinRequest.KeepsSecurity.
	NotFinalized bool `json:",omitempty"`
}

var errEmptyDirectory = errors.New("the data directory is empty; check its mount and the node id, " +
	"or set ringlog.discard.last.copies=true if the disk is lost for good")

// final reports whether the outcome of an attempt to join is one that another attempt would not change.
func final(err error) bool {
	return err == nil || errors.Is(err, meta.ErrDuplicateNode) || errors.Is(err, raftctl.ErrWrongCluster) || errors.Is(err, errEmptyDirectory) ||
		errors.Is(err, errSharedAddress) || errors.Is(err, meta.ErrRole) || errors.Is(err, ErrSecurityRemoved) ||
		errors.Is(err, ErrPeerSecurity) || errors.Is(err, errOlderRelease)
}

// Discover finds the cluster for an empty data directory and returns the metadata to start from. It returns nil if
// this node is to found the cluster: see mayFound. clusterID, if set, is the only one to be joined. After timeout, but
// not before a founder has had the time to listen, it fails with expired. See also Founding.AwaitAbsent.
func (n *Node) Discover(ctx context.Context, clusterID string, timeout time.Duration, expired error) (*raftctl.Snapshot, error) {
	defer n.endWait()
	var founding candidacy
	var began time.Duration // when the timeout started to run
	for cause := error(nil); ; {
		limited, cancel := context.WithTimeout(ctx, max(began+timeout-n.now(), 2*attemptTimeout))
		snapshot, err := n.discover(limited, clusterID, &founding)
		if cause == nil || limited.Err() == nil {
			cause = err
		}
		if cancel(); final(err) {
			return snapshot, err
		}
		if !errors.Is(err, errListening) {
			founding.since = 0
		}
		if founding.reached != nil {
			timeout = max(timeout, foundingTimeMin)
		}
		if f := n.options.Founding; f.AwaitAbsent && f.Named && founding.absent {
			began = n.now()
		} else if n.now() >= began+timeout {
			return nil, fmt.Errorf("%w: %w", expired, cause)
		}
		if n.now() > attemptTimeout && !errors.Is(err, errListening) {
			n.reportWait("waiting to join the cluster", cause)
		}
		if pacing.Sleep(ctx, retryInterval) != nil {
			return nil, fmt.Errorf("%w: %w", context.Cause(ctx), cause)
		}
	}
}

func (n *Node) discover(ctx context.Context, clusterID string, founding *candidacy) (*raftctl.Snapshot, error) {
	self, callers := n.identity(), n.callingMembers(clusterID)
	seen, err := n.survey(ctx, callers...)
	for _, s := range seen {
		if err := checkAdvertised(self, s); err != nil {
			return nil, err
		}
		founding.metOther = founding.metOther || !sameProcess(s.Identity, self)
	}
	members, conflict := chooseMembers(self, clusterID, seen)
	founding.absent = len(members) == 0 && conflict == nil && hasAbsentSeed(err)
	if conflict = cmp.Or(conflict, checkReleases(meta.NewImage(), seen)); conflict != nil {
		return nil, conflict
	}
	cluster := members
	if len(members) == 0 { // founders may have kept their records through a loss of the metadata
		cluster = seen
	}
	if err := n.checkProtections(cluster...); err != nil {
		return nil, err
	}
	for _, member := range members {
		var snapshot *raftctl.Snapshot
		if snapshot, err = n.join(ctx, member.dialed, RejoinOptions{}); final(err) {
			return snapshot, err
		}
	}
	switch mismatch := checkPeerSecurity(err, len(n.options.Seeds)); {
	case len(members) > 0:
		return nil, err
	case mismatch != nil:
		return nil, mismatch
	case len(callers) > 0:
		return nil, fmt.Errorf("members of an existing cluster connected from %v, but are unreachable there", callers)
	case err != nil && !n.options.Founding.Alone:
		return nil, err
	}
	return nil, n.mayFound(ctx, seen, founding)
}

// chooseMembers returns the nodes to join through. A generation that has a quorum takes precedence over the others.
func chooseMembers(self peer.Identity, clusterID string, seen []sighting) (members []sighting, err error) {
	hasID := clusterID != ""
	serving := slices.IndexFunc(seen, func(s sighting) bool { return s.HasQuorum && !sameProcess(s.Identity, self) })
	for _, s := range seen {
		switch {
		case sameProcess(s.Identity, self):
		case s.ClusterID != "" && !hasID && len(members) > 0 && s.ClusterID != clusterID:
			return nil, fmt.Errorf("%w: peer %s has cluster id %s, but peer %s has %s; check peers and the mounts of both, and stop the one that is not in this node's cluster",
				raftctl.ErrWrongCluster, members[0].dialed, clusterID, s.dialed, s.ClusterID)
		case s.ClusterID != "" && clusterID != "" && s.ClusterID != clusterID:
			return nil, wrongCluster(s, clusterID)
		case serving >= 0 && s.ClusterID == seen[serving].ClusterID && s.Generation != seen[serving].Generation:
			if s.HasQuorum {
				return nil, fmt.Errorf("peers %s and %s serve different generations of the cluster; stop the outdated nodes", seen[serving].dialed, s.dialed)
			}
		case s.DirectoryID == self.DirectoryID:
			return nil, copied(s.Identity)
		case s.NodeID == self.NodeID:
			return nil, duplicate(s.Identity)
		case s.ClusterID != "":
			members, clusterID = append(members, s), s.ClusterID
		}
	}
	return members, nil
}

func (n *Node) join(ctx context.Context, address string, options RejoinOptions) (*raftctl.Snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	conn, member, err := n.transport.Connect(ctx, address, channelJoin)
	if err != nil {
		return nil, err
	}
	peer.CloseWith(ctx, conn)
	if isOlderRelease(member) { // not final: other members may run a newer one
		return nil, errors.New(olderRelease(member).Error())
	}
	if err := n.checkProtections(sighting{Identity: member}); err != nil {
		return nil, err
	}
	request := joinRequest{Voters: n.options.Voters, DiscardLastCopies: n.options.DiscardLastCopies, Role: n.options.Role, Preview: options.Preview,
		Protections: member.Protections}
	if err := peer.WriteJSON(conn, request); err != nil {
		return nil, err
	}
	switch response, err := peer.ReadJSON[joinResponse](conn, peer.FrameBytesMax); {
	case err != nil:
		return nil, fmt.Errorf("joining through %s: %w", address, err)
	case response.Duplicate:
		return nil, fmt.Errorf("%w: %w", meta.ErrDuplicateNode, response.Rejection)
	case response.LastCopy:
		return nil, fmt.Errorf("%w: %w", errEmptyDirectory, response.Rejection)
	case response.WrongRole:
		return nil, fmt.Errorf("%w%s", meta.ErrRole, strings.TrimPrefix(string(response.Rejection), meta.ErrRole.Error()))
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
	if request.Conflict != nil {
		return n.receiveConflict(from, *request.Conflict, conn)
	}
	var response joinResponse
	if old, found := n.rival(ctx, from, attemptTimeout); found {
		response.Duplicate, response.Rejection = true, peer.Rejection(fmt.Sprintf("node %d is already running at %s", old.NodeID, old.Address))
		if old.DirectoryID == from.DirectoryID {
			response.Rejection += "; " + rehearsalHint
		}
		return peer.WriteJSON(conn, response)
	}
	if response.Snapshot, err = n.admit(ctx, from, request); err != nil {
		response.Rejection, response.LastCopy, response.WrongRole = peer.Rejection(err.Error()), errors.Is(err, meta.ErrLastCopy), errors.Is(err, meta.ErrRole)
		response.NotFinalized = errors.Is(err, errSecurityLevel)
	}
	return peer.WriteJSON(conn, response)
}

// admit adds a node to the cluster once it has been reached at the address that it advertises.
func (n *Node) admit(ctx context.Context, node peer.Identity, request joinRequest) (raftctl.Snapshot, error) {
	found, err := n.probe(ctx, node.Address)
	if err == nil && !sameProcess(found, node) {
		err = errOtherServer
	}
	if err != nil {
		return raftctl.Snapshot{}, fmt.Errorf("the advertised peer address %s is unreachable from node %d: %w", node.Address, n.id(), err)
	}
	if _, err := n.attempt(ctx, meta.DeleteTopics{}); err != nil { // this node may be behind
		return raftctl.Snapshot{}, err
	}
	if request.Protections != n.announcedProtections() {
		return raftctl.Snapshot{}, errProtectionsChanged
	}
	if request.KeepsSecurity && !n.image().Finalized(meta.FeatureKeptSecurity) {
		return raftctl.Snapshot{}, errSecurityLevel
	}
	if request.Preview {
		return n.quorum.Load().Snapshot(ctx)
	}
	n.admitting.Lock()
	defer n.admitting.Unlock()
	if err := request.Role.check(n.image(), node.NodeID); err != nil { // first: joining gives up the replicas of the previous directory
		return raftctl.Snapshot{}, err
	}
	if err := n.checkTokensVerified(ctx); err != nil {
		return raftctl.Snapshot{}, err
	}
	if err := n.checkOtherCopies(ctx, node); err != nil && !request.DiscardLastCopies {
		return raftctl.Snapshot{}, err
	}
	command := meta.JoinCluster{
		ID: node.NodeID, DirectoryID: node.DirectoryID, PeerAddress: node.Address, Voters: request.Voters, KeepLastCopies: !request.DiscardLastCopies,
	}
	if _, err := n.attempt(ctx, command); err != nil {
		return raftctl.Snapshot{}, err
	}
	n.log.Info("node joined the cluster", "node", node.NodeID, "address", node.Address)
	return n.quorum.Load().Snapshot(ctx)
}
