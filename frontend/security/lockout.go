package security

import (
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
