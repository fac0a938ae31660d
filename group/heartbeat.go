package group

import (
	"fmt"
	"strings"

	"ringlog/meta"
)

// sender identifies the member in a heartbeat of a consumer, share or streams group.
type sender struct {
	group, member  string
	epoch          int32
	instance, rack *string
}

func invalidRequest(reason string) error { return fmt.Errorf("%w: %s", ErrInvalidRequest, reason) }

func isBlank(text *string) bool { return text != nil && strings.TrimSpace(*text) == "" }

// check validates the fields without regard to the group.
func (s sender) check(epochMin int32) error {
	switch {
	case s.group == "":
		return invalidRequest("GroupId can't be empty")
	case isBlank(s.instance):
		return invalidRequest("InstanceId can't be empty")
	case isBlank(s.rack):
		return invalidRequest("RackId can't be empty")
	case s.member == "":
		return invalidRequest("MemberId can't be empty")
	case max(len(s.group), len(s.member), len(instanceOf(s.instance))) > storedTextBytesMax:
		return invalidRequest(fmt.Sprintf("GroupId, MemberId or InstanceId is longer than %d bytes", storedTextBytesMax))
	case s.epoch < epochMin:
		return invalidRequest("MemberEpoch is invalid")
	}
	return nil
}

// checkStrictly also rejects ids of white space, which consumer groups accept.
func (s sender) checkStrictly(epochMin int32) error {
	if isBlank(&s.group) || isBlank(&s.member) {
		return invalidRequest("the group id and the member id must not be empty")
	}
	return s.check(epochMin)
}

// intervalWithin returns a heartbeat interval that keeps a session alive. The broker's defaults for share and streams
// groups are not checked against each other.
func (m *Machine) intervalWithin(sessionMillis int64, id string, key *meta.ConfigKey, otherwise SettingMillis) int64 {
	if interval := m.groupSetting(id, key, otherwise); interval < sessionMillis {
		return interval
	}
	return max(sessionMillis/3, 1)
}

func errStaleEpoch(sent, current int32) error {
	return fmt.Errorf("%w: %d, the member has %d", ErrStaleMemberEpoch, sent, current)
}

// noteLoss logs and counts a member that timed out.
func (g *group) noteLoss(c call, why Cause, member LostMember) {
	c.effects.Event("group lost a member", "group", g.id, "member", member.MemberID, "client_id", member.ClientID, "cause", why.String())
	g.activity.lost(why, member)
}

// noteEpoch counts a new group epoch and completes its history entry.
func (g *group) noteEpoch(c call, why Rebalance, epoch int32, members int) Rebalance {
	why.Cause = g.activity.rebalanced(why.Cause, members, c.nowMillis)
	why.StartedMillis, why.EndedMillis, why.Generation, why.Members = c.nowMillis, c.nowMillis, epoch, members
	return why
}
