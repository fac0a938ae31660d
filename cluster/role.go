package cluster

import (
	"context"
	"fmt"

	"ringlog/meta"
)

// Role is the process.roles of a node.
type Role struct {
	Wanted meta.Role
	// Stated is false if the setting is absent.
	Stated bool
}

// check returns a meta.ErrRole if the node must not start with this role. A forgotten setting must not turn a controller
// into a broker, which would be given replicas.
func (r Role) check(image *meta.Image, node int32) error {
	if image.ClusterID == "" {
		return nil
	}
	if m, _ := image.Member(node); m.Role == meta.RoleController && !r.Stated {
		return fmt.Errorf("%w: node %d is a dedicated controller; start it with process.roles=controller, or with process.roles=broker,controller to store partitions on it",
			meta.ErrRole, node)
	}
	return image.CheckRole(node, r.Wanted)
}

// checkStored is check against the metadata on this node's disk, which lacks what happened while the node was down.
func (r Role) checkStored(stored *meta.Image, node int32) error {
	err := r.check(stored, node)
	if m, known := stored.Member(node); err != nil && known && r.Stated {
		return fmt.Errorf("%w; if the cause was removed while this node was down, start it once with process.roles=%s to update its metadata", err, m.Role)
	}
	return err
}

// recordRole stores this node's role in the metadata.
func (n *Node) recordRole(ctx context.Context) error {
	image, role := n.image(), n.options.Role.Wanted
	m, _ := image.Member(n.id())
	if role == meta.RoleBroker && m.Nominated {
		n.log.Warn("this node has process.roles=broker but is a voter; it keeps its vote until a dedicated controller is there to take it")
	}
	if m.Role == role {
		return nil
	}
	return n.Insist(ctx, meta.SetRole{ID: m.ID, DirectoryID: m.DirectoryID, Role: role})
}

// RegisterController makes this process the dedicated controller of its node id.
func (n *Node) RegisterController(ctx context.Context, version string) error {
	return n.register(ctx, func(previousEpoch int64) meta.Command {
		return meta.StartController{ID: n.id(), DirectoryID: n.identity().DirectoryID, PreviousEpoch: previousEpoch, Version: version, Level: meta.LevelMax}
	})
}

// SilentControllers returns the dedicated controllers that are not fenced and do not respond. Without a quorum nobody fences them.
func (n *Node) SilentControllers(ctx context.Context) []int32 {
	var nodes []int32
	for _, c := range n.image().Controllers() {
		if !c.Session.Fenced {
			nodes = append(nodes, c.Session.ID)
		}
	}
	return n.Unconfirmed(ctx, 0, nodes, len(nodes))
}
