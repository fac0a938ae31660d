package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"ringlog/cluster/peer"
	"ringlog/meta"
	"ringlog/raftctl"
)

// A copy of a data directory has the ids of the original. The checks in this file keep the two apart by finding out
// which processes run.

// rivalTimeout bounds the probe that a handshake waits for.
const rivalTimeout = time.Second

const rehearsalHint = "to rehearse a restore, first run ringlog cluster recover --copy on the copy"

// foreignHint does not rely on the other cluster's status, which needs a broker and a voter that this node's metadata lists.
const foreignHint = `check peers and the mount; if that cluster has taken the place of this node's, see "A cluster that was founded again" in docs/operating/recovery.md; ` +
	"to join it without this node's data, move the directory aside"

// errCopy rejects the second process of a member. Its text is part of the handshake.
const errCopy peer.Rejection = "another process is running with this node's data directory or a copy of it; stop one of them, or, " + rehearsalHint

var errUnconfirmedAddress = errors.New("its recorded address is not in peers; waiting for it to connect")

// sighting is a node that responded to a probe.
type sighting struct {
	peer.Identity
	dialed string
	listed bool // dialed is one of Options.Seeds
}

// sameProcess also compares addresses, because older releases send no run id.
func sameProcess(a, b peer.Identity) bool {
	return a.Run == b.Run && a.DirectoryID == b.DirectoryID && a.Address == b.Address
}

func sameHistory(a, b peer.Identity) bool {
	return a.ClusterID == b.ClusterID && a.Generation == b.Generation
}

func (n *Node) probe(ctx context.Context, address string) (peer.Identity, error) {
	conn, found, err := n.transport.Connect(ctx, address, channelProbe)
	if err == nil {
		_ = conn.Close()
	}
	return found, err
}

// survey probes the seeds and the other addresses. It returns the nodes that respond, and why seeds do not.
func (n *Node) survey(ctx context.Context, others ...string) ([]sighting, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	addresses := slices.Clone(n.options.Seeds)
	for _, address := range others {
		if address != "" && !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	seen, errs := make([]sighting, len(addresses)), make([]error, len(addresses))
	var probes sync.WaitGroup
	for i, address := range addresses {
		probes.Go(func() {
			listed := i < len(n.options.Seeds)
			if found, err := n.probe(ctx, address); err == nil {
				seen[i] = sighting{found, address, listed}
			} else if listed && n.isOwnAddress(address) {
				errs[i] = fmt.Errorf("this node's address %s does not lead to it, so DNS may be outdated: %w", address, err)
			} else if listed {
				errs[i] = fmt.Errorf("peer %s is unreachable: %w", address, err)
			}
		})
	}
	probes.Wait()
	seen = slices.DeleteFunc(seen, func(s sighting) bool { return s.dialed == "" })
	n.surveyed.Store(new(slices.Clone(seen)))
	return seen, errors.Join(errs...)
}

// probeWhere returns the other members of an image that respond at the given addresses. It skips those without one.
func (n *Node) probeWhere(ctx context.Context, image *meta.Image, address func(meta.Member) string) []sighting {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	seen := make([]sighting, len(image.Members()))
	var probes sync.WaitGroup
	for i, m := range image.Members() {
		if at := address(m); m.ID != n.id() && at != "" {
			probes.Go(func() {
				if found, err := n.probe(ctx, at); err == nil {
					seen[i].Identity = found
				}
			})
		}
	}
	probes.Wait()
	return view{n.identity(), image, seen}.members()
}

func (n *Node) lastAddress(m meta.Member) string {
	known, _ := n.lookup(m.ID)
	return known.Address
}

func (n *Node) isOwnAddress(address string) bool {
	return address == n.options.Self.Address || address == n.options.Founding.Own
}

// recordedAddresses returns where the image has the voters and this node.
func (n *Node) recordedAddresses(image *meta.Image) (addresses []string) {
	for _, m := range image.Members() {
		if m.Voter || m.ID == n.id() {
			addresses = append(addresses, m.PeerAddress)
		}
	}
	return addresses
}

// Verify checks an existing data directory against the running nodes before anything in it changes.
func (n *Node) Verify(ctx context.Context) error {
	self, stored := n.identity(), n.options.Stored
	seen, _ := n.survey(ctx, n.recordedAddresses(stored)...)
	if err := (view{self, stored, seen}).checkCluster(); err != nil {
		return err
	}
	n.verified = seen
	v := view{self, stored, seen}
	return cmp.Or(v.check(), n.options.Role.checkStored(stored, n.id()), n.checkProtections(v.members()...), n.checkOtherReleases(ctx, seen))
}

// view is what a starting node knows: its own metadata, and the nodes that respond.
type view struct {
	self  peer.Identity
	image *meta.Image
	seen  []sighting
}

// members returns the other processes of this cluster and generation that have not been retired.
func (v view) members() []sighting {
	return slices.DeleteFunc(slices.Clone(v.seen), func(s sighting) bool {
		return !sameHistory(s.Identity, v.self) || sameProcess(s.Identity, v.self) || v.image.Retired(s.NodeID, s.Incarnation)
	})
}

// moved reports whether a member advertises another address than the image records.
func moved(image *meta.Image, node peer.Identity) bool {
	m, known := image.Member(node.NodeID)
	return known && m.PeerAddress != node.Address
}

// vouched reports whether a seed is a member at its recorded address. The operator then means the cluster at the
// recorded addresses.
func (v view) vouched() bool {
	return slices.ContainsFunc(v.members(), func(s sighting) bool {
		m, _ := v.image.Member(s.NodeID)
		return s.listed && m.PeerAddress == s.Address
	})
}

// checkCluster fails if a seed belongs to another cluster, and no node responds with which this one could go on.
func (v view) checkCluster() (foreign error) {
	for _, s := range v.seen {
		if s.ClusterID == v.self.ClusterID && !sameProcess(s.Identity, v.self) && (!s.NoMetadata || !v.self.NoMetadata) {
			return nil
		}
		if s.listed && s.ClusterID != "" && s.ClusterID != v.self.ClusterID {
			foreign = wrongCluster(s, v.self.ClusterID)
		}
	}
	if foreign == nil || v.self.NoMetadata { // the server adds the remedy, which names the directory
		return foreign
	}
	return fmt.Errorf("%w; %s", foreign, foreignHint)
}

// check returns why this node must not start.
func (v view) check() error {
	members := v.members()
	for _, s := range members {
		switch {
		case s.NodeID != v.self.NodeID:
		case s.DirectoryID == v.self.DirectoryID:
			return copied(s.Identity)
		default:
			return duplicate(s.Identity)
		}
	}
	if err := checkReleases(v.image, members); err != nil {
		return err
	}
	if moved(v.image, v.self) {
		if err := v.checkMove(members); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(members, func(s sighting) bool { return s.HasQuorum }) {
		return nil
	}
	return v.checkGeneration()
}

// checkMove tells a node that has moved from a copy whose original is down at the moment.
func (v view) checkMove(members []sighting) error {
	var unlisted []string
	for _, s := range members {
		if slices.ContainsFunc(members, func(o sighting) bool { return o.DirectoryID == s.DirectoryID && !sameProcess(o.Identity, s.Identity) }) && !s.listed {
			return copied(s.Identity)
		}
		// A listed node may also be found at a recorded address, for example when containers exchange addresses.
		listed := slices.ContainsFunc(members, func(o sighting) bool { return o.listed && sameProcess(o.Identity, s.Identity) })
		if m, _ := v.image.Member(s.NodeID); m.Voter && !listed {
			unlisted = append(unlisted, s.dialed)
		}
	}
	voters, _ := v.image.Voters()
	if 2*len(unlisted) <= len(voters) || v.vouched() || slices.ContainsFunc(members, func(s sighting) bool { return s.listed && s.HasQuorum }) {
		return nil
	}
	return fmt.Errorf("%w: this node has a new address, and its cluster is running at %v, which peers does not list; to move the node, add one of them to peers; %s",
		raftctl.ErrWrongCluster, unlisted, rehearsalHint)
}

// checkGeneration fails if one of this node's fellow voters now serves another generation. Generations have no order,
// but one that was left behind has no quorum, or consists of nodes that no longer vote in its successor.
func (v view) checkGeneration() error {
	for _, s := range v.seen {
		m, _ := v.image.Member(s.NodeID)
		replaced := v.image.Retired(s.NodeID, s.Incarnation) && m.PeerAddress != s.Address
		if s.ClusterID == v.self.ClusterID && s.Generation != v.self.Generation && s.HasQuorum && m.Voter && m.ID != v.self.NodeID && !replaced {
			return fmt.Errorf("%w: node %d at %s serves another generation of cluster %s, which was recovered or founded again without this data directory; "+
				"this directory may have the only copy of some records, so do not delete it; if the other nodes started without their disks, stop them all and mount the disks; "+
				"if the cluster was recovered or restored, run ringlog cluster recover --join on the side to give up, which discards its metadata and keeps its logs; otherwise move the directory aside to join with a new one",
				raftctl.ErrWrongCluster, s.NodeID, s.dialed, s.ClusterID)
		}
	}
	return nil
}

func wrongCluster(s sighting, want string) error {
	return fmt.Errorf("%w: this node has cluster id %s, but peer %s has %s", raftctl.ErrWrongCluster, want, s.dialed, s.ClusterID)
}

func duplicate(other peer.Identity) error {
	return fmt.Errorf("%w: node %d is already running at %s; give each node its own node.id", meta.ErrDuplicateNode, other.NodeID, other.Address)
}

func copied(original peer.Identity) error {
	return fmt.Errorf("%w: node %d is already running at %s, and this data directory is a copy from its cluster; to move a node, stop it first; %s",
		meta.ErrDuplicateNode, original.NodeID, original.Address, rehearsalHint)
}

// resurvey repeats the checks of Verify while this node waits for a quorum, and finds members whose addresses have
// changed. It stops the node if a check fails, and returns why seeds do not respond.
func (n *Node) resurvey(ctx context.Context) error {
	image := n.image()
	seen, unreachable := n.survey(ctx, n.recordedAddresses(image)...)
	v := view{n.identity(), image, seen}
	if err := cmp.Or(v.check(), n.checkProtections(v.members()...)); err != nil {
		n.fail(err)
		return err
	}
	n.learnFromSeeds(v)
	for _, s := range v.members() {
		known, _ := n.lookup(s.NodeID)
		if m, _ := image.Member(s.NodeID); known.ClusterID == "" && !n.mayDial(image, m) {
			unreachable = errors.Join(unreachable, fmt.Errorf("node %d responds at %s, which peers does not list; add it unless this node is a copy", s.NodeID, s.dialed))
		}
	}
	for _, s := range seen {
		if s.ClusterID == v.self.ClusterID && s.Generation != v.self.Generation {
			unreachable = errors.Join(unreachable, fmt.Errorf("peer %s belongs to another generation of the cluster", s.dialed))
		}
	}
	return unreachable
}

func (n *Node) learnFromSeeds(v view) {
	// Not v.image: it may have the addresses that other nodes of a copy have recorded since this one started.
	if (view{v.self, n.options.Stored, v.seen}).vouched() {
		n.vouched.Store(true)
	}
	members := v.members()
	for _, s := range members {
		original := func(o sighting) bool { return o.NodeID == s.NodeID && !moved(v.image, o.Identity) }
		if s.listed && (original(s) || !slices.ContainsFunc(members, original)) {
			n.learn(s.Identity)
		}
	}
}

// mayDial reports whether a member that this process has not heard from may be dialed at its recorded address. If this
// node is a copy, the original is at that address, and an older release would take the copy for the real member.
func (n *Node) mayDial(image *meta.Image, m meta.Member) bool {
	if slices.Contains(n.options.Seeds, m.PeerAddress) {
		return true
	}
	stored := n.options.Stored
	if before, _ := stored.Member(m.ID); before.PeerAddress == m.PeerAddress && moved(stored, n.options.Self) && !n.vouched.Load() {
		return false
	}
	// A member that stayed behind when the others moved is fenced. If it does belong here, it dials the listed nodes.
	// After a kill, the image lacks the end of the log until there is a quorum.
	alive := image.Alive(m.ID) && (image.Index >= stored.Index || stored.Alive(m.ID))
	return alive || !slices.Contains(n.options.Seeds, n.options.Self.Address)
}

// leftBehind returns the unfenced nodes that this node may not dial, if it is the first to record a new address.
func (n *Node) leftBehind(image *meta.Image) (nodes []*meta.Broker) {
	for _, m := range image.Members() {
		if before, _ := n.options.Stored.Member(m.ID); before.PeerAddress != m.PeerAddress {
			return nil
		}
		heard, _ := n.lookup(m.ID)
		if b, ok := image.Node(m.ID); ok && !b.Fenced && m.ID != n.id() && heard.ClusterID == "" && !n.mayDial(image, m) {
			nodes = append(nodes, b)
		}
	}
	return nodes
}

// fenceLeftBehind runs before this node records its new address. After that, only their fencing keeps a restarted copy
// from dialing the originals, and its clients from being sent to them. A node that belongs here is unfenced by its heartbeats.
func (n *Node) fenceLeftBehind(ctx context.Context) error {
	if len(n.leftBehind(n.image())) == 0 {
		return nil
	}
	_ = n.resurvey(ctx) // a seed that has started since Verify may vouch for them; a failed check stops the node
	for _, b := range n.leftBehind(n.image()) {
		if _, err := n.insist(ctx, meta.FenceBroker{ID: b.ID, Epoch: b.Epoch}); err != nil && !errors.Is(err, meta.ErrStaleBroker) {
			return err
		}
		n.log.Warn("broker fenced", "node", b.ID, "reason", "the other nodes have moved, and peers does not list it")
	}
	return nil
}

// rival returns a process other than from that runs with the data directory of the member with the same node id.
func (n *Node) rival(ctx context.Context, from peer.Identity, timeout time.Duration) (peer.Identity, bool) {
	known, ok := n.lookup(from.NodeID)
	if !ok || sameProcess(known, from) {
		return peer.Identity{}, false
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	found, err := n.probe(ctx, known.Address)
	return found, err == nil && found.DirectoryID == known.DirectoryID && !sameProcess(found, from) &&
		(found.ClusterID == "" || sameHistory(found, n.identity()))
}
