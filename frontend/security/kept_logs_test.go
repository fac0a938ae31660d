package security

import (
	"testing"

	"ringlog/meta"
)

func TestApprovalEndsWithAnyChangeOfAccess(t *testing.T) {
	user := meta.Credential{User: "admin", Mechanism: scramSHA256, Salt: "salt", StoredKey: "first"}
	sameSalt := user
	sameSalt.StoredKey = "second"
	access := func(c meta.Credential, acls ...meta.ACL) *meta.Access {
		return &meta.Access{DecoyKey: "key", Credentials: []meta.Credential{c}, ACLs: acls}
	}
	approved := accessDigest(access(user))
	for name, c := range map[string]struct {
		access        *meta.Access
		change, waits bool
	}{
		"unchanged":        {access: access(user), change: true},
		"protected":        {access: access(user, keptLogsACL)},
		"another password": {access: access(sameSalt), waits: true},
		"another ACL":      {access: access(user, meta.ACL{Principal: "User:eve"}), waits: true},
		"only an ACL":      {access: &meta.Access{ACLs: []meta.ACL{{Principal: "User:eve"}}}, waits: true},
		"only the mark":    {access: &meta.Access{ACLs: []meta.ACL{keptLogsACL}}, change: true},
	} {
		if command, err := (Settings{}).ProtectKeptLogs(c.access, approved); (command != nil) != c.change || (err != nil) != c.waits {
			t.Errorf("%s: %+v, %v", name, command, err)
		}
	}
}
