package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"ringlog/server/servertest"
)

func TestNamesThatCannotMatchAreRejected(t *testing.T) {
	s := newTerminal(t, servertest.Start(t, servertest.Options{Settings: map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"}}))
	s.expect(`acl create --deny-principal eve --operation read --topic orders --topic "secret,pay"`, "", exitUsage, "an ACL for each topic")
	s.expect("acl create --deny-principal eve --operation read --topic pay*", "", exitUsage, "not a wildcard")
	s.expect("acl create --deny-principal eve --operation read --group * --resource-pattern-type prefixed", "", exitUsage, "not a wildcard")
	s.expect("acl create --deny-principal user:eve --operation read --topic pay", "", exitUsage, `write "User:eve"`)
	s.expect("acl list --json", "", exitOK, "[]")

	s.expect("quota set --user User:alice producer_byte_rate=1MB", "", exitUsage, `write "alice"`)
	s.expect("quota set --client-id * producer_byte_rate=1MB", "", exitUsage, "--default client-id")
	s.expect("quota list --json", "", exitOK, "[]")
	s.expect("quota set --user alice producer_byte_rate=1MB", "", exitOK)
	s.expect("quota delete --user User:alice producer_byte_rate", "", exitOK, "nothing to delete")
}

// Every flag that names a principal, a resource or the subject of a quota rejects a pattern.
func TestEveryAccessFlagRejectsAPattern(t *testing.T) {
	s := newTerminal(t, servertest.Start(t, servertest.Options{Settings: map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"}}))
	for name, rest := range map[string]string{
		"acl create":   "--deny-principal eve --operation all --cluster",
		"quota set":    "producer_byte_rate=1MB",
		"token create": "",
	} {
		findCommand(t, name).LocalFlags().VisitAll(func(flag *pflag.Flag) {
			if !strings.HasPrefix(flag.Value.Type(), "string") || slices.Contains(flagsOfEveryMode, flag.Name) {
				return
			}
			for _, value := range []string{"pay*", "a,b"} {
				if value == "a,b" && (flag.Value.Type() == "stringSlice" || name == "acl create") { // see TestEveryACLFlagTakesAList
					continue
				}
				line := name + " " + rest + " --" + flag.Name + " " + value
				if _, complaint, code := s.execute(t, strings.NewReader(""), strings.Fields(line)...); code == exitOK || name == "token create" && code != exitUsage {
					t.Errorf("%s: exit code %d\n%s", line, code, complaint)
				}
			}
		})
	}
	for _, name := range []string{"User:dave", "dev*", "*", "a,b"} {
		s.expect("user create --password-stdin "+name, "long-password", exitUsage, name)
	}
	s.expect("acl create --deny-principal eve --operation write --group billing", "", exitUsage, "no request needs Write")
	s.expect("user list --json", "", exitOK, "[]")
}

func TestCreationNamesHowAnExistingTopicDiffers(t *testing.T) {
	s := newTerminal(t, servertest.Start(t, servertest.Options{}))
	const same = " --set cleanup.policy=delete,compact --set min.cleanable.dirty.ratio=0.50 --set segment.ms=1h"
	s.expect("topic create orders -p 2 --set retention.ms=1000 --set cleanup.policy=compact,delete --set segment.ms=3600000", "", exitOK)
	s.expect("topic create orders --if-not-exists -p 3 -r 2 --set retention.ms=2000 --set retenton.ms=1"+same, "", exitOK, "exists orders",
		"warning: orders: the topic was not changed: it has 2 partitions, not 3; its replication factor is 1, not 2; "+
			`retention.ms is "1000", not "2000"; it has no configuration retenton.ms`+"\n")
}
