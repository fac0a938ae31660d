package security

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"ringlog/meta"
)

// Kept logs were written under metadata that is lost, and which may have revoked a password or denied a user.
// Alter on the cluster is enough to adopt them, so static settings alone must not grant it.

// ErrUnreviewedAccess says that metadata has users or ACLs that nobody has chosen for the kept logs.
var ErrUnreviewedAccess = errors.New("the cluster has users or ACLs of its own")

// keptLogsACL grants nothing and denies nobody. Like any ACL on the cluster, it keeps allow.everyone.if.no.acl.found
// from applying to that resource, on every broker.
var keptLogsACL = meta.ACL{
	ACLPattern: meta.ACLPattern{Resource: meta.ACLCluster, Name: meta.ClusterResourceName},
	Principal:  "User:" + KeptLogsUser, Host: "*", Operation: meta.OpAlter, Deny: true,
}

// KeptLogsUser is the user in the ACL that marks a cluster with kept logs.
const KeptLogsUser = "ringlog-kept-logs"

// LostACLs reports whether the metadata has received logs without their ACLs, and the operator has not removed the mark of that.
func LostACLs(access *meta.Access) bool { return slices.Contains(access.ACLs, keptLogsACL) }

// ProtectKeptLogs returns the change that the metadata needs before it receives kept logs, or nil if it is ready. An error
// says what the operator must do first. reviewed is the operator's consent to the users and ACLs that exist.
func (s Settings) ProtectKeptLogs(access *meta.Access, reviewed bool) (*meta.AlterAccess, error) {
	for _, c := range access.Credentials {
		if s.hasBootstrapPassword(access, c) {
			return nil, fmt.Errorf("user %q has the password from %s, which may have been revoked: give it a new one with ringlog user create", c.User, bootstrapUser)
		}
	}
	if !reviewed && (len(access.Credentials) > 0 || slices.ContainsFunc(access.ACLs, func(a meta.ACL) bool { return a != keptLogsACL })) {
		return nil, ErrUnreviewedAccess
	}
	command := meta.AlterAccess{DecoyKey: meta.Secret(rand.Text())} // a key disables the bootstrap user
	if s[authorizer] != "" && !LostACLs(access) {
		command.AddACLs = []meta.ACL{keptLogsACL}
	} else if access.DecoyKey != "" {
		return nil, nil
	}
	return &command, nil
}
