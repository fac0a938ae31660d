package meta

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// ErrRole is returned when a node cannot have the role that it was started with.
var ErrRole = errors.New("meta: the node cannot take this role")

// Role is a member's process.roles. The numbers are stored. Without FeatureRoles every member is RoleCombined.
type Role uint8

// The roles.
const (
	RoleCombined   Role = iota // stores partitions and may vote
	RoleBroker                 // stores partitions and is given no vote
	RoleController             // may vote and stores no partitions
)

// String returns the value of process.roles.
func (r Role) String() string {
	switch r {
	case RoleBroker:
		return "broker"
	case RoleController:
		return "controller"
	}
	return "broker,controller"
}

// Controller is a member with RoleController as it last started. It is not among Image.Brokers, so placement and
// clients never see it.
type Controller struct {
	// Session is fenced and unfenced like a broker. Only its ID, Epoch, Fenced and Stopped are set.
	Session Broker
	// Version and Level are the release of the process and its highest feature level.
	Version string
	Level   FeatureLevel
}

func compareControllerID(c *Controller, id int32) int { return cmp.Compare(c.Session.ID, id) }

// Controllers returns the registered dedicated controllers in id order. The slice must not be changed.
func (i *Image) Controllers() []*Controller { return i.controllers }

// Controller returns the registered dedicated controller with that id.
func (i *Image) Controller(id int32) (*Controller, bool) {
	at, found := slices.BinarySearchFunc(i.controllers, id, compareControllerID)
	if !found {
		return nil, false
	}
	return i.controllers[at], true
}

// Node returns the broker with that id, or the session of the dedicated controller.
func (i *Image) Node(id int32) (*Broker, bool) {
	if c, ok := i.Controller(id); ok {
		return &c.Session, true
	}
	return i.Broker(id)
}

// Nodes returns the brokers, followed by the sessions of the dedicated controllers. The slice must not be changed.
func (i *Image) Nodes() []*Broker {
	nodes := slices.Clip(i.brokers)
	for _, c := range i.controllers {
		nodes = append(nodes, &c.Session)
	}
	return nodes
}

// MembersWith returns the members that have one of the roles, in id order.
func (i *Image) MembersWith(roles ...Role) []Member {
	return slices.DeleteFunc(slices.Clone(i.members), func(m Member) bool { return !slices.Contains(roles, m.Role) })
}

// LeadBroker returns the broker that runs the tasks of which a cluster needs one instance: the leader of the quorum or,
// if that is a dedicated controller, the first live broker. It is -1 if there is none.
func (i *Image) LeadBroker() int32 {
	if m, _ := i.Member(i.ControllerID); m.Role != RoleController {
		return i.ControllerID
	}
	if at := slices.IndexFunc(i.brokers, func(b *Broker) bool { return !b.Fenced }); at >= 0 {
		return i.brokers[at].ID
	}
	return -1
}

// putNode replaces what Node returns.
func (c *change) putNode(node *Broker) {
	old, dedicated := c.next.Controller(node.ID)
	if !dedicated {
		c.putBroker(node)
		return
	}
	c.putController(&Controller{Session: *node, Version: old.Version, Level: old.Level})
}

func (c *change) putController(controller *Controller) {
	c.next.controllers = with(c.next.controllers, controller.Session.ID, compareControllerID, controller)
}

// CheckRole returns an ErrRole with the remedy if the node, which need not be a member yet, cannot take the role.
func (i *Image) CheckRole(id int32, role Role) error {
	m, _ := i.Member(id)
	keep := fmt.Sprintf("start it with process.roles=%s, or run ringlog cluster decommission %d and start it with an empty data directory", m.Role, id)
	if !i.Clustered() {
		keep = "start it without process.roles, and give the controller a data directory of its own"
	}
	switch {
	case role == m.Role:
	case role == RoleBroker && m.Role == RoleController && (m.Voter || m.Nominated):
		return fmt.Errorf("%w: node %d is a controller and votes; %s", ErrRole, id, keep)
	case role != RoleController:
	case i.replicas[id] > 0:
		return fmt.Errorf("%w: node %d holds %d replica(s), and a controller stores none; %s", ErrRole, id, i.replicas[id], keep)
	case slices.ContainsFunc(i.tombstones, func(t *Tombstone) bool { return slices.Contains(t.Brokers, id) }):
		return fmt.Errorf("%w: node %d still has replicas to delete; %s", ErrRole, id, keep)
	case !i.Finalized(FeatureRoles):
		return fmt.Errorf("%w: node %d cannot be a dedicated controller yet: %s", ErrRole, id, i.Explain(FeatureRoles))
	}
	return nil
}

// SetRole records the role of a member before it registers. A voter that becomes RoleBroker keeps its vote until
// the controller finds it a successor. The result is an Applied.
type SetRole struct {
	ID          int32
	DirectoryID [16]byte
	Role        Role
}

func (command SetRole) apply(c *change) (Result, error) {
	m, err := c.next.joinedWith(command.ID, command.DirectoryID)
	if err == nil {
		err = c.next.CheckRole(m.ID, command.Role)
	}
	if err != nil {
		return nil, err
	}
	wasController := m.Role == RoleController
	m.Role = command.Role
	if c.putMember(m); wasController != (m.Role == RoleController) {
		c.unregister(m.ID)
	}
	return c.applied(), nil
}

// StartController registers the process of a member with RoleController. Its result is a StartBrokerResult.
type StartController struct {
	ID          int32
	DirectoryID [16]byte
	// PreviousEpoch is the epoch that this registration replaces.
	PreviousEpoch int64
	Version       string
	Level         FeatureLevel
}

func (command StartController) apply(c *change) (Result, error) {
	if err := c.next.checkRegistration(command.ID, command.DirectoryID, command.PreviousEpoch, true); err != nil {
		return nil, err
	}
	epoch := int64(c.next.Index)
	c.putController(&Controller{Session: Broker{ID: command.ID, Epoch: epoch}, Version: command.Version, Level: command.Level})
	return StartBrokerResult{BrokerEpoch: epoch}, nil
}

func (i *Image) joinedWith(id int32, directory [16]byte) (Member, error) {
	m, ok := i.Member(id)
	if !ok || m.DirectoryID != directory {
		return m, fmt.Errorf("%w: node %d has not joined with this data directory", ErrUnknownBroker, id)
	}
	return m, nil
}

// checkRegistration admits a process as a dedicated controller or as a broker.
func (i *Image) checkRegistration(id int32, directory [16]byte, previousEpoch int64, dedicated bool) error {
	m, err := i.joinedWith(id, directory)
	if err != nil {
		return err
	}
	if dedicated != (m.Role == RoleController) {
		return fmt.Errorf("%w: node %d has process.roles=%s", ErrRole, id, m.Role)
	}
	if old, ok := i.Node(id); ok && old.Epoch != previousEpoch {
		return fmt.Errorf("%w: broker %d is at %d, the registration replaces %d", ErrStaleBroker, id, old.Epoch, previousEpoch)
	}
	return nil
}

// unregister forgets the last process of a node without replicas, and its dynamic settings.
func (c *change) unregister(id int32) {
	c.next.brokers = without(c.next.brokers, id, compareBrokerID)
	c.next.controllers = without(c.next.controllers, id, compareControllerID)
	if c.next.BrokerConfigs(id) != nil {
		c.putBrokerConfigs(id, nil)
	}
	if hasNodeSettings(c.next) { // also without a record of this node: what is inherited depends on the set of controllers
		c.setNodeSettings(without(c.next.nodeSettings, id, compareBrokerConfigsID))
	}
	c.refreshMinISR()
}
