package main

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"ringlog/server/servertest"
)

func terminalWithACLs(t *testing.T, superUsers string) terminal {
	return newTerminal(t, servertest.Start(t, servertest.Options{Settings: map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": superUsers}}))
}

func TestEveryACLFlagTakesAList(t *testing.T) {
	s := terminalWithACLs(t, "User:ANONYMOUS")
	expectACLs := func(line string, want int) {
		t.Helper()
		if output := s.expect(line+" --json", "", exitOK); strings.Count(output, `"principal"`) != want {
			t.Errorf("%s: want %d ACLs, got %s", line, want, output)
		}
	}
	findCommand(t, "acl create").LocalFlags().VisitAll(func(flag *pflag.Flag) {
		if flag.Value.Type() != "stringArray" || flag.Name == "client-option" {
			return
		}
		flags := " --operation all --deny-principal eve --" + flag.Name
		if flag.Name == "allow-principal" || flag.Name == "deny-principal" {
			flags = " --operation all --topic orders --" + flag.Name
		}
		expectACLs("acl create"+flags+" a,b", 2)
		expectACLs("acl list"+flags+" b", 1)
		expectACLs("acl list"+flags+" a,b", 2)
		s.expect("acl create"+flags+" a,", "", exitUsage, "empty name")
		for _, name := range []string{`"a,b"`, "a,b"} { // without quotes too, since an ACL has that name
			expectACLs("acl create"+flags+` "a,b"`, 1)
			expectACLs("acl delete"+flags+" "+name, 1)
		}
		expectACLs("acl delete"+flags+" a,b", 2)
	})
	expectACLs("acl create --operation read --topic orders --deny-principal CN=a,OU=b", 1)
	expectACLs("acl list", 1)
}

func TestQuotaNamesAndKeys(t *testing.T) {
	s := terminalWithACLs(t, "User:ANONYMOUS")
	for _, flag := range []string{"--user", "--client-id"} {
		s.expect("quota set "+flag+" a,b producer_byte_rate=1MB", "", exitUsage, `'"a,b"'`)
		s.expect("quota delete "+flag+" a,b producer_byte_rate", "", exitOK, "nothing to delete")
		for _, name := range []string{`"a,b"`, "a,b"} {
			s.expect("quota set "+flag+` "a,b" producer_byte_rate=1MB`, "", exitOK, "=a,b ")
			s.expect("quota delete --json "+flag+" "+name+" producer_byte_rate", "", exitOK, "[]")
		}
	}
	for _, line := range []string{"set producer_bytes_rate=5MB", "set producer_bytes_rate=5", "set producer-byte-rate=5MB", "delete producer_bytes_rate"} {
		s.expect("quota "+line+" --user alice", "", exitUsage, "did you mean producer_byte_rate?")
	}
	s.expect("quota set --user alice speed=5MB", "", exitUsage, "the quotas are")
}

func TestDeletionOfTheLastAdministratorIsConfirmed(t *testing.T) {
	s := terminalWithACLs(t, "User:ANONYMOUS;User:root")
	for _, user := range []string{"root", "ops", "denied", "shop"} {
		s.expect("user create --password-stdin "+user, "long-password", exitOK)
	}
	s.expect("acl create --allow-principal denied --operation all --cluster", "", exitOK)
	s.expect("acl create --deny-principal denied --operation alter --cluster", "", exitOK)
	s.expect("user delete root", "n\n", exitFailed, "only user", "nothing was deleted")
	s.expect("user delete shop", "", exitOK)

	s.expect("acl create --allow-principal ops --operation alter --cluster --host 10.0.0.0/8", "", exitOK)
	s.expect("user delete root", "", exitOK)
	s.expect("user delete ops", "n\n", exitFailed, "only user")
	s.expect("user delete ops --yes", "", exitOK, "only user", "Deleted")
	s.expect("user delete denied", "", exitOK)
}
