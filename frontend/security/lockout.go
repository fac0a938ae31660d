package security

import (
	"net/netip"
	"slices"

	"ringlog/meta"
)

// LockedOutBy reports whether the client could not undo a change, because it deletes the client's user or takes away its
// Alter on the cluster.
func (s *Session) LockedOutBy(command meta.AlterAccess) bool {
	if slices.ContainsFunc(command.Credentials, func(c meta.Credential) bool { return c.Iterations == 0 && s.who().is(userPrefix+c.User) }) {
		return true
	}
	if s.unrestricted() || len(command.AddACLs)+len(command.RemoveACLs) == 0 {
		return false
	}
	return !s.allowedBy(s.access().WithACLs(command), meta.OpAlter, meta.ACLCluster, meta.ClusterResourceName)
}

// isLastAdministrator reports whether user may change users and ACLs, and no other of the stored users may. Logins that
// are not stored, such as certificates, are unknown here.
func (a *Authority) isLastAdministrator(access *meta.Access, user string) bool {
	addresses := []netip.Addr{{}}
	access.VisitACLs(meta.ACLCluster, meta.ClusterResourceName, func(acls []meta.ACL) {
		for _, acl := range acls {
			addresses = append(addresses, boundaries(acl)...)
		}
	})
	client := (&Listener{authority: a}).sessionFrom("")
	administers := func(name string) bool {
		client.identity.Store(&identity{principal: userPrefix + name})
		for _, client.address = range addresses {
			if client.unrestricted() || client.allowedBy(access, meta.OpAlter, meta.ACLCluster, meta.ClusterResourceName) {
				return true
			}
		}
		return false
	}
	isUser := func(c meta.Credential) bool { return c.User == user }
	isOther := func(c meta.Credential) bool { return c.User != user && administers(c.User) }
	return slices.ContainsFunc(access.Credentials, isUser) && administers(user) && !slices.ContainsFunc(access.Credentials, isOther)
}

// IsLastAdministrator reports whether the client should be warned before it deletes user. It is false for a client that
// may not do that, and for one that needs neither a login nor an ACL to create another user.
func (s *Session) IsLastAdministrator(user string) bool {
	if s == nil || !s.Enforcing() && s.who().is(anonymous.principal) {
		return false
	}
	return s.Allows(meta.OpAlter, meta.ACLCluster, meta.ClusterResourceName) && s.listener.authority.isLastAdministrator(s.access(), user)
}
