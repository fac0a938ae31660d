package cluster

import (
	"context"
	"errors"
	"sync"

	"ringlog/internal/cluster/peer"
	"ringlog/meta"
)

// ErrSecurityRemoved is wrapped by the errors of a SecurityGuard.
var ErrSecurityRemoved = errors.New("this configuration would turn off security")

var errProtectionsChanged = errors.New("the cluster's recorded security has changed since the handshake")

// SecurityGuard stops the startup of a node that lacks security which its cluster has.
type SecurityGuard interface {
	// Announce returns the protections to send in handshakes.
	Announce(*meta.Image) string
	// NotePeer takes what a member has announced.
	NotePeer(announced string)
	// CheckPeer is NotePeer, and fails if this node lacks any of it.
	CheckPeer(announced string) error
	// Settle is the last check, with current metadata. It returns this node's meta.ProtectionsSetting.
	Settle(*meta.Image) (string, error)
}

func (n *Node) announcedProtections() string {
	switch {
	case n.options.Security == nil:
		return ""
	case n.quorum.Load() == nil:
		return n.options.Security.Announce(n.options.Stored)
	}
	return n.options.Security.Announce(n.image())
}

// checkProtections stops a node with empty or outdated storage before it gets the metadata or changes it.
func (n *Node) checkProtections(peers ...sighting) error {
	if n.options.Security == nil || n.protections.Load() != nil {
		return nil
	}
	for _, s := range peers {
		if err := n.options.Security.CheckPeer(s.Protections); err != nil {
			return err
		}
	}
	return nil
}

// noteProtections takes the handshake of a member. The leader has made one before this node settles.
func (n *Node) noteProtections(from peer.Identity) {
	if n.options.Security != nil {
		n.options.Security.NotePeer(from.Protections)
	}
}

func (n *Node) settleProtections(ctx context.Context) error {
	if n.options.Security == nil {
		return nil
	}
	if err := n.checkProtections(n.probeMembers(ctx)...); err != nil {
		return err
	}
	image := n.image()
	record, err := n.options.Security.Settle(image)
	if err != nil {
		return err
	}
	n.protections.Store(&record)
	if record != "" && !image.Finalized(meta.FeatureControllerSettings) {
		n.greetControllers(ctx, image)
	}
	return nil
}

// probeMembers returns the running members whose records the metadata may lack, because of its level or because the voters were restored.
func (n *Node) probeMembers(ctx context.Context) []sighting {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	image := n.image()
	seen := make([]sighting, len(image.Members()))
	var probes sync.WaitGroup
	for i, m := range image.Members() {
		if m.ID != n.id() && (!m.Voter || !image.Finalized(meta.FeatureControllerSettings)) {
			probes.Go(func() {
				known, _ := n.lookup(m.ID)
				if found, err := n.probe(ctx, known.Address); err == nil {
					seen[i].Identity = found
				}
			})
		}
	}
	probes.Wait()
	return view{n.identity(), image, seen}.members()
}

// greetControllers gives this node's record to the dedicated controllers. One that is down gets it in a later handshake.
func (n *Node) greetControllers(ctx context.Context, image *meta.Image) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	var dials sync.WaitGroup
	for _, m := range image.Members() {
		if m.Role == meta.RoleController && m.ID != n.id() {
			dials.Go(func() {
				if conn, err := n.Dial(ctx, m.ID, channelCall); err == nil {
					_ = conn.Close()
				}
			})
		}
	}
	dials.Wait()
}
