package group

import (
	"slices"
	"strings"

	"ringlog/group/share"
)

func (member *shareMember) isProxy() bool {
	return strings.HasPrefix(member.id, share.ProxyMemberPrefix)
}

// dividers returns the subscribers among which member divides a topic. A proxy has all of it, and the others ignore it.
func (g *shareGroup) dividers(member *shareMember, topic string) []*shareMember {
	if member.isProxy() {
		return []*shareMember{member}
	}
	return slices.DeleteFunc(slices.Clone(g.subscriptions()[topic]), (*shareMember).isProxy)
}
