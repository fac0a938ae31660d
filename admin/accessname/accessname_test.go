package accessname

import (
	"fmt"
	"strings"
	"testing"

	"ringlog/meta"
)

func TestNames(t *testing.T) {
	topic := func(name string, prefixed bool) error {
		return checkResource(meta.ACL{ACLPattern: meta.ACLPattern{Resource: meta.ACLTopic, Name: name, Prefixed: prefixed}})
	}
	acl := func(resource meta.ACLResource, op meta.Operation) meta.ACL {
		return meta.ACL{ACLPattern: meta.ACLPattern{Resource: resource, Name: "n"}, Principal: "User:a", Host: "*", Operation: op}
	}
	const read, write = meta.OpRead, meta.OpWrite
	const accepted = "<nil>"
	for i, c := range []struct {
		err  error
		want string
	}{
		{topic("secret,pay", false), "an ACL for each topic"},
		{topic("secret pay", true), "no topic can match"},
		{topic(strings.Repeat("t", 250), false), "no topic can match"},
		{topic(".", false), "no topic can match"},
		{topic(".", true), accepted},
		{topic("*", false), accepted},
		{checkResource(meta.ACL{ACLPattern: meta.ACLPattern{Resource: meta.ACLGroup, Name: "a,b c"}}), accepted},
		{CheckACLs([]meta.ACL{acl(meta.ACLTopic, read), acl(meta.ACLTopic, write), acl(meta.ACLGroup, read), acl(meta.ACLGroup, write)}), accepted},
		{CheckACLs([]meta.ACL{acl(meta.ACLTopic, write), acl(meta.ACLGroup, write)}), "no request needs Write"},
		{CheckACLs([]meta.ACL{acl(meta.ACLGroup, read), acl(meta.ACLGroup, write)}), "no request needs Write"},
		{CheckACLs([]meta.ACL{acl(meta.ACLTransactionalID, meta.OpAll)}), accepted},
		{CheckACLs([]meta.ACL{{Principal: "User:eve\r", Deny: true}}), "white space"},
		{topic("*", true), "the prefix * is not a wildcard"},
		{checkResource(meta.ACL{ACLPattern: meta.ACLPattern{Resource: meta.ACLGroup, Name: "payroll*"}}), "not a wildcard"},
		{CheckPrincipal("user: eve"), `write "User:eve"`},
		{CheckUser("User:dave"), `write "dave"`},
		{CheckQuota("client-id", "batch*"), "only that exact name"},
		{CheckPrincipal("User:*"), accepted},
		{CheckPrincipal("CN=*.example.com,OU=b"), accepted},
		{CheckPrincipal("CN=*,OU=b"), "not a wildcard"},
		{CheckUser("*"), "not a wildcard"},
		{CheckUser("system:serviceaccount:a"), accepted},
		{CheckPrincipal("Group:admins"), "name each user"},
		{CheckPrincipal("User:Group:admins"), accepted},
		{CheckPrincipal("CN=a,OU=b"), accepted},
		{CheckQuota("user", "User:alice"), `write "alice"`},
		{CheckQuota("user", "User:*"), "--default user"},
		{CheckQuota("client-id", "*"), "--default client-id"},
		{CheckQuota("client-id", "<default>"), "--default client-id"},
		{CheckQuota("client-id", "user:7"), accepted},
		{CheckQuota("user", "CN=*.example.com"), accepted},
	} {
		if got := fmt.Sprint(c.err); !strings.Contains(got, c.want) {
			t.Errorf("case %d: got %s, want %s", i, got, c.want)
		}
	}
}
