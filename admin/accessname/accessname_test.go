package accessname

import (
	"fmt"
	"strings"
	"testing"

	"ringlog/meta"
)

func TestNames(t *testing.T) {
	topic := func(name string, prefixed bool) error {
		return CheckResource(meta.ACLPattern{Resource: meta.ACLTopic, Name: name, Prefixed: prefixed})
	}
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
		{CheckResource(meta.ACLPattern{Resource: meta.ACLGroup, Name: "a,b c"}), accepted},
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
