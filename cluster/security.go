package cluster

import (
	"context"
	"errors"
	"fmt"

	"ringlog/meta"
)

// ErrSecurityRemoved is wrapped by the errors of a SecurityGuard.
var ErrSecurityRemoved = errors.New("this configuration would turn off security")

// errSecurityLevel rejects joinRequest.KeepsSecurity until the level is raised to the floor.
var errSecurityLevel = fmt.Errorf("%s needs feature level %d", meta.KeepSecurityConfig, meta.FeatureKeptSecurity.Level())

var errProtectionsChanged = errors.New("the cluster's recorded security has changed since the handshake")

// SecurityGuard stops the startup of a node that lacks security which its cluster has.
type SecurityGuard interface {
	// Announce returns the protections to send in handshakes.
	Announce(*meta.Image) string
	// CheckPeer fails if this node lacks anything that a member has announced.
	CheckPeer(announced string) error
	// CheckOwn takes a member's copy of this node's record. It fails if the node has settled without some of that.
	CheckOwn(record string) error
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

func (n *Node) settleProtections(ctx context.Context) error {
	if n.options.Security == nil {
		return nil
	}
	if err := n.checkProtections(n.probeMembers(ctx)...); err != nil {
		return err
	}
	record, err := n.options.Security.Settle(n.image())
	if err != nil {
		return err
	}
	n.protections.Store(&record)
	return nil
}

// probeMembers returns the running members whose records the metadata may lack because the voters were restored.
func (n *Node) probeMembers(ctx context.Context) []sighting {
	return n.probeWhere(ctx, n.image(), func(m meta.Member) string {
		if m.Voter {
			return ""
		}
		return n.lastAddress(m)
	})
}
