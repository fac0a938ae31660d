package security

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"

	"ringlog/meta"
)

// Kept logs were written under metadata that is lost, and which may have revoked a password or denied a user.
// Alter on the cluster is enough to adopt them, so static settings alone must not grant it.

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

// UnknownAccess is the metadata for a node that knows no current users and ACLs. With an authorizer, only super users may
// use the cluster resource.
var UnknownAccess = sync.OnceValue(func() *meta.Image {
	image := meta.NewImage()
	for i, command := range []meta.Command{meta.FormatCluster{ClusterID: "unknown"}, meta.AlterAccess{AddACLs: []meta.ACL{keptLogsACL}, DecoyKey: meta.Secret(rand.Text())}} {
		var err error
		if image, _, _, err = meta.Apply(image, uint64(i+1), command); err != nil {
			panic(err) // the commands are constant
		}
	}
	return image
})

// HasOwnACLs reports whether there is any ACL besides that mark.
func HasOwnACLs(access *meta.Access) bool {
	return slices.ContainsFunc(access.ACLs, func(a meta.ACL) bool { return a != keptLogsACL })
}

// ProtectKeptLogs returns the change that the metadata needs before it receives kept logs, or nil if it is ready. An error
// says what the operator must do first. reviewed is the accessDigest of the users and ACLs that the operator has approved.
func (s Settings) ProtectKeptLogs(access *meta.Access, reviewed string) (*meta.AlterAccess, error) {
	if accessDigest(access) != reviewed && (len(access.Credentials)+len(access.Tokens) > 0 || HasOwnACLs(access)) {
		approve := "check ringlog user list and ringlog acl list, and restart this node with --set " + Approval(access)
		if len(access.Tokens) > 0 {
			approve = "check ringlog token list, " + approve
		}
		for _, c := range access.Credentials {
			if s.hasBootstrapPassword(access, c) {
				return nil, fmt.Errorf("user %q has the password from %s: give it a new one with ringlog user create. Only if that password was never revoked, %s",
					c.User, bootstrapUser, approve)
			}
		}
		return nil, fmt.Errorf("the cluster has users or ACLs of its own, which will decide who gets these logs: %s", approve)
	}
	if access.DecoyKey != "" && LostACLs(access) {
		return nil, nil
	}
	return &meta.AlterAccess{AddACLs: []meta.ACL{keptLogsACL}, DecoyKey: meta.Secret(rand.Text())}, nil // a key disables the bootstrap user
}

// Approval returns the setting, as NAME=VALUE, that approves these users and ACLs for kept logs.
func Approval(access *meta.Access) string {
	return meta.ReviewedAccessConfig + "=" + accessDigest(access)
}

// accessDigest identifies the users and ACLs. It is logged, so a secret key keeps it from confirming a guessed password.
func accessDigest(access *meta.Access) string {
	digest := sha256.New()
	for _, c := range access.Credentials {
		password := hmac.New(sha256.New, []byte(access.DecoyKey))
		password.Write([]byte(c.StoredKey))
		fmt.Fprintf(digest, "%q %d %x\n", c.User, c.Mechanism, password.Sum(nil))
	}
	for _, t := range access.Tokens {
		fmt.Fprintf(digest, "token %q\n", t.ID)
	}
	for _, a := range access.ACLs {
		if a != keptLogsACL {
			fmt.Fprintf(digest, "%d %q %t %q %q %d %t\n", a.Resource, a.Name, a.Prefixed, a.Principal, a.Host, a.Operation, a.Deny)
		}
	}
	return fmt.Sprintf("%x", digest.Sum(nil)[:12])
}
