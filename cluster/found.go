package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"ringlog/cluster/peer"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

const (
	// listenPeriod is how long a node waits before it founds a cluster that its seeds do not fully describe. It exceeds
	// the longest pause between a member's attempts to connect.
	listenPeriod = 3 * time.Second
	// foundingTimeMin is how long a founding may take even if Discover has a shorter timeout.
	foundingTimeMin = listenPeriod + 3*attemptTimeout
	// watchInterval is the pause between the probes of watchSoleSeed.
	watchInterval = time.Second
)

const foundingHint = "to found a cluster, peers (controller.quorum.voters or controller.quorum.bootstrap.servers) must list each founding node " +
	"by an address of its own, such as 1@host1:9093,2@host2:9093,3@host3:9093, not by a load balancer or a shared name"

var (
	errListening     = errors.New("waiting for members of an existing cluster before founding one")
	errSharedAddress = errors.New("two nodes advertise the same peer address")
)

// Founding describes the place of a node in its own list of seeds.
type Founding struct {
	// Named is set if a seed has this node's id, advertised address or listen address.
	Named bool
	// Own is the seed with this node's id, if there is one.
	Own string
	// Alone is set if the only seed is known to be this node, even if the node cannot reach itself there.
	Alone bool
	// AwaitAbsent keeps the timeout of Discover from running while this node is Named, no seed has a cluster and one
	// accepts no connection. All founders must run at once, which they may never do if each exits and is restarted later.
	AwaitAbsent bool
}

// candidacy is the state of a node's attempts to found a cluster.
type candidacy struct {
	reached  map[string]int32 // the node id last seen at each seed; nil until all seeds were found empty
	shared   string           // the last seed that led to another node than before
	changed  time.Duration    // when it did
	since    time.Duration    // since when this node has qualified without interruption, or 0
	metOther bool             // another node has responded, so a seed that falls silent is not this node's
	absent   bool             // the last attempt found no cluster, and a seed that accepts no connection
}

// hasAbsentSeed reports whether the error of a survey includes a failed dial, as opposed to a failed handshake.
func hasAbsentSeed(err error) bool {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return slices.ContainsFunc(joined.Unwrap(), hasAbsentSeed)
	}
	failed, ok := errors.AsType[*net.OpError](err)
	return ok && failed.Op == "dial"
}

// observe returns an error unless each seed has led to one node for listenPeriod, and no two seeds to the same.
func (c *candidacy) observe(now time.Duration, seen []sighting) error {
	if c.reached == nil {
		c.reached = make(map[string]int32)
	}
	for _, s := range seen {
		if before, ok := c.reached[s.dialed]; ok && before != s.NodeID {
			c.shared, c.changed = s.dialed, now
		}
		c.reached[s.dialed] = s.NodeID
	}
	if c.shared != "" && now < c.changed+listenPeriod {
		return fmt.Errorf("peer %s leads to several nodes; %s", c.shared, foundingHint)
	}
	for i, s := range seen {
		if first := slices.IndexFunc(seen, func(o sighting) bool { return o.NodeID == s.NodeID }); first < i {
			return fmt.Errorf("peers %s and %s both lead to node %d; %s", seen[first].dialed, s.dialed, s.NodeID, foundingHint)
		}
	}
	return nil
}

// mayFound returns nil if this node is to found the cluster, given that the seeds respond and none has data: they are
// distinct nodes, and this is the one with the lowest id. A node that lost its disk thus cannot found a second cluster.
func (n *Node) mayFound(ctx context.Context, seen []sighting, c *candidacy) error {
	if n.options.Role.Wanted == meta.RoleBroker {
		return errors.New("the controllers have not founded the cluster yet")
	}
	if err := c.observe(n.now(), seen); err != nil {
		return err
	}
	self, seeds := n.identity(), n.options.Seeds
	own := slices.IndexFunc(seen, func(s sighting) bool { return sameProcess(s.Identity, self) })
	if own < 0 && (len(seen) > 0 || c.metOther) {
		return fmt.Errorf("no peer belongs to a cluster yet, and this node is not in its own list of peers; %s", foundingHint)
	}
	indirect := false // some seed may be a load balancer
	n.foundingLevel = meta.LevelMax
	for _, s := range seen {
		if s.NodeID < self.NodeID {
			return fmt.Errorf("node %d has not founded the cluster yet", s.NodeID)
		}
		n.foundingLevel, indirect = min(n.foundingLevel, supportedLevel(s.Identity)), indirect || s.dialed != s.Address
	}
	var err error
	switch named := n.options.Founding.Named; {
	case len(seeds) == 1:
		err = n.checkSeed(ctx, n.resolve(ctx, seeds[0]), named)
	case len(seeds) > 1 && !named:
		err = n.checkSeed(ctx, n.resolve(ctx, seen[own].dialed), true) // the other seeds were seen to be other nodes
	}
	if err != nil {
		return err
	}
	if c.since == 0 {
		c.since = n.now()
	}
	if (n.listensForMembers() || indirect) && (n.now() < c.since+listenPeriod || ctx.Err() != nil) { // an attempt that was cut short saw nothing
		return errListening
	}
	return nil
}

// resolution is where a seed leads according to DNS.
type resolution struct {
	seed      string
	addresses []netip.Addr
	local     []netip.Addr // of this machine
	samePort  bool         // as the peer listener
}

func (n *Node) resolve(ctx context.Context, seed string) resolution {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	host, port, _ := net.SplitHostPort(seed)
	_, listening, _ := net.SplitHostPort(n.options.Listener.Addr().String())
	r := resolution{seed: seed, samePort: port == listening}
	addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	for _, address := range addresses {
		r.addresses = append(r.addresses, address.Unmap().WithZone(""))
	}
	interfaces, _ := net.InterfaceAddrs()
	for _, address := range interfaces {
		if prefix, err := netip.ParsePrefix(address.String()); err == nil {
			r.local = append(r.local, prefix.Addr())
		}
	}
	return r
}

// checkOwn returns an error if other nodes may also take the seed for their own address. A seed that is known to mean
// this node may pass through a proxy or NAT.
func (r resolution) checkOwn(known bool) error {
	direct := r.samePort && len(r.addresses) > 0
	for _, address := range r.addresses {
		if address.IsLoopback() || slices.Contains(r.local, address) {
			continue
		}
		direct = false
		if slices.ContainsFunc(r.addresses, func(other netip.Addr) bool { return other != address && other.Is4() == address.Is4() }) {
			return fmt.Errorf("peer %s resolves to several hosts, %v; %s", r.seed, r.addresses, foundingHint)
		}
	}
	if !known && !direct {
		return fmt.Errorf("peer %s leads to this node but is not its address; %s", r.seed, foundingHint)
	}
	return nil
}

// checkSeed adds to checkOwn that no other node responds at any address of the seed. Several nodes may run on this
// machine, and a dialer stops at the first address that accepts.
func (n *Node) checkSeed(ctx context.Context, r resolution, known bool) error {
	if err := r.checkOwn(known); err != nil || len(r.addresses) < 2 {
		return err
	}
	_, port, _ := net.SplitHostPort(r.seed)
	var addresses []string
	for _, address := range r.addresses {
		addresses = append(addresses, net.JoinHostPort(address.String(), port))
	}
	seen, _ := n.survey(ctx, addresses...)
	for _, s := range seen {
		if slices.Contains(addresses, s.dialed) && !sameProcess(s.Identity, n.identity()) {
			return fmt.Errorf("peer %s also leads to node %d at %s; %s", r.seed, s.NodeID, s.dialed, foundingHint)
		}
	}
	return nil
}

// checkAdvertised fails if this node's advertised address led to another node that advertises it too.
func checkAdvertised(self peer.Identity, s sighting) error {
	if s.dialed != self.Address || s.Address != self.Address || s.NodeID == self.NodeID {
		return nil
	}
	return fmt.Errorf("%w: %s leads to both node %d and node %d; give each its own peer-advertise; %s", errSharedAddress, s.Address, self.NodeID, s.NodeID, foundingHint)
}

// listensForMembers reports whether a cluster may exist although all seeds are empty: the only seed has lost its disk,
// all dedicated controllers have while their brokers run, or this node's logs show that there was one.
func (n *Node) listensForMembers() bool {
	return len(n.options.Seeds) < 2 || n.options.Role.Wanted == meta.RoleController || n.options.KeptLogs
}

// noteCaller remembers who connects to a node that listens for members.
func (n *Node) noteCaller(from peer.Identity) {
	if !n.listensForMembers() || n.quorum.Load() != nil || from.NodeID == n.id() {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	before := n.callers[from.NodeID] // a member that returns with its directory id and no cluster has given up its metadata
	if len(n.callers) < meta.MembersMax && (from.ClusterID != "" || before.ClusterID == "" || before.DirectoryID == from.DirectoryID) {
		n.callers[from.NodeID] = from
	}
}

// callingMembers returns the addresses of the callers that belong to a cluster, which must be clusterID if that is set.
// A node with kept logs heeds all, because its disks may be older than its cluster.
func (n *Node) callingMembers(clusterID string) (addresses []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, caller := range n.callers {
		if caller.ClusterID != "" && (clusterID == "" || caller.ClusterID == clusterID || n.options.KeptLogs) {
			addresses = append(addresses, caller.Address)
		}
	}
	slices.Sort(addresses)
	return addresses
}

// expectedNodes returns the size of a new cluster: its seeds, or this node and the empty nodes that waited for it.
func (n *Node) expectedNodes() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	count := 1
	for _, caller := range n.callers {
		if caller.ClusterID == "" {
			count++
		}
	}
	return max(count, len(n.options.Seeds))
}

// watchSoleSeed keeps probing the only seed. If that is the founder and it returns with an empty disk, the links may
// not reach it, because its address may have changed too, and it may not have been fenced yet.
//
// If the seed is this node's own address, it may be a service that leads nowhere until its nodes are ready, by when each
// has founded a cluster. All but the lowest id then stop.
func (n *Node) watchSoleSeed() {
	for seeds := n.options.Seeds; len(seeds) == 1 && pacing.Sleep(n.ctx, watchInterval) == nil; {
		if seeds[0] == n.options.Self.Address && len(n.image().Members()) > 1 {
			return
		}
		seen, _ := n.survey(n.ctx)
		for _, s := range seen {
			if err := checkAdvertised(n.identity(), s); err != nil && s.ClusterID != "" && s.NodeID < n.id() {
				n.fail(err)
			} else if err != nil {
				n.warn.Warn("another node uses this node's peer address", "error", err)
			}
		}
	}
}
