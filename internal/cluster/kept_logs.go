package cluster

import (
	"context"
	"errors"
	"fmt"

	"ringlog/internal/cluster/peer"
	"ringlog/internal/security"
)

// KeptLogs describes a node that has lost its metadata but not its logs.
type KeptLogs struct {
	// OpenByDefault is that of the node's security.Authority.
	OpenByDefault bool
}

// ErrKeptLogsExposed rejects metadata that would not protect a node's kept logs.
var ErrKeptLogsExposed = errors.New("the users and ACLs of the logs on this node's disks are lost")

// protectKeptLogs precedes the admission of a node with logs. A member's logs already belong to this metadata.
func (n *Node) protectKeptLogs(ctx context.Context, node peer.Identity, kept KeptLogs) error {
	if m, known := n.image().Member(node.NodeID); known && m.DirectoryID == node.DirectoryID {
		return nil
	}
	if _, err := n.attempt(ctx, security.DisableBootstrapUser()); err != nil { // first, so that none is created after the check
		return err
	}
	if err := security.CheckAccessToKeptLogs(n.image().Access(), kept.OpenByDefault); err != nil {
		return fmt.Errorf("%w: %w", ErrKeptLogsExposed, err)
	}
	return nil
}
