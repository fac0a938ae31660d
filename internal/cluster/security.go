package cluster

import (
	"errors"

	"ringlog/meta"
)

// ErrSecurityRemoved is wrapped by the errors of a SecurityGuard.
var ErrSecurityRemoved = errors.New("this configuration would turn off security")

var errProtectionsChanged = errors.New("the cluster's recorded security has changed since the handshake")

// SecurityGuard stops the startup of a node that lacks security which its cluster has.
type SecurityGuard interface {
	// Required returns the protections to announce in handshakes.
	Required(*meta.Image) string
	// CheckPeer takes what another node has announced.
	CheckPeer(required string) error
	// Settle is the last check, with current metadata. It returns this node's meta.ProtectionsSetting.
	Settle(*meta.Image) (string, error)
}

func (n *Node) requiredProtections() string {
	switch {
	case n.options.Security == nil:
		return ""
	case n.quorum.Load() == nil:
		return n.options.Security.Required(n.options.Stored)
	}
	return n.options.Security.Required(n.image())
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

func (n *Node) settleProtections() error {
	if n.options.Security == nil {
		return nil
	}
	record, err := n.options.Security.Settle(n.image())
	if err == nil {
		n.protections.Store(&record)
	}
	return err
}
