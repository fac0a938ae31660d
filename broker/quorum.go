package broker

import (
	"slices"

	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// QuorumStatus is how the metadata quorum looks from this broker.
type QuorumStatus struct {
	LeaderID  int32  // -1 when there is none
	Term      uint64 // raises with every election
	Committed uint64 // index of the last entry that is committed
	Applied   uint64 // index of the last entry that this broker has applied
	Voters    []int32
	// Matched is the last index that each member is known to hold; nil if the leader could not be asked.
	Matched map[int32]uint64
	// Silent are the dedicated controllers that do not respond, although they are not fenced.
	Silent []int32
}

// Quorum describes the metadata quorum; ok is false when there is none to describe.
func (b *Broker) Quorum() (status QuorumStatus, ok bool) {
	if b.options.Quorum == nil {
		return QuorumStatus{}, false
	}
	return b.options.Quorum(), true
}

// Roles describes the members that are not both broker and controller.
func (q *QuorumStatus) Roles(image *meta.Image) (roles adminwire.Roles) {
	for _, m := range image.MembersWith(meta.RoleBroker) {
		roles.BrokersOnly = append(roles.BrokersOnly, m.ID)
	}
	for _, m := range image.MembersWith(meta.RoleController) {
		described := adminwire.Controller{ID: m.ID, Address: m.PeerAddress, Voter: m.Voter, State: adminwire.ControllerFenced}
		if c, registered := image.Controller(m.ID); registered {
			described.Version, described.SupportedLevel = c.Version, int16(c.Level)
		}
		if slices.Contains(q.Silent, m.ID) {
			described.State = adminwire.ControllerUnreachable
		} else if image.Alive(m.ID) {
			described.State = adminwire.ControllerUp
		}
		roles.Controllers = append(roles.Controllers, described)
	}
	return roles
}
