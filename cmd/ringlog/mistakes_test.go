package main

import (
	"strings"
	"testing"
	"time"

	"ringlog/server/servertest"
)

// terminal runs commands as a person at a terminal would.
type terminal struct {
	t *testing.T
	script
}

func newTerminal(t *testing.T, cluster *servertest.Cluster) terminal {
	return terminal{t, script{variables: map[string]string{"RINGLOG_BROKERS": cluster.KafkaAddrs()[0]}, interactive: true}}
}

// expect types input into a command, checks its exit code and the texts in what it prints, and returns its standard output.
func (s terminal) expect(line, input string, want exitCode, texts ...string) string {
	s.t.Helper()
	output, errorOutput, code := s.execute(s.t, strings.NewReader(input), strings.Fields(line)...)
	if code != want {
		s.t.Fatalf("%s: exit code %d, want %d\n%s%s", line, code, want, output, errorOutput)
	}
	requireAll(s.t, output+errorOutput, texts...)
	return output
}

func TestPerfAsksBeforeWritingToATopicInUse(t *testing.T) {
	cluster := servertest.Start(t, servertest.Options{})
	s := newTerminal(t, cluster)
	native := " --protocol native --native-addr " + cluster.NativeAddrs()[0]
	const load = " --count 1 --batch-bytes 2000 --connections 1 --metrics off"
	s.expect("topic create orders unused", "", exitOK)
	s.expect("produce orders", "order\n", exitOK)
	for _, line := range []string{"perf produce orders" + load, "perf produce orders" + load + native, "perf beside --tails 1 --duration 10ms --topic orders"} {
		s.expect(line, "n\n", exitFailed, "orders has up to 1 record", "nothing was written")
	}
	if got := s.expect("consume orders --until end", "", exitOK); got != "order\n" {
		t.Fatalf("the topic has %.100q", got)
	}
	s.expect("perf produce orders"+load, "y\n", exitOK)
	s.expect("perf produce orders --yes"+load, "", exitOK)

	for _, topic := range []string{"unused", "bench", "bench", "", "", "native" + native} {
		s.expect("perf produce "+topic+load, "", exitOK)
	}
	s.expect("group reset billing --topic bench --to start --execute", "", exitOK)
	s.expect("perf produce bench"+load, "n\n", exitFailed, "read by 1 group: billing")
}

func TestDeletionOfADeadLetterTopicWarns(t *testing.T) {
	s := newTerminal(t, servertest.Start(t, servertest.Options{}))
	s.expect("topic create orders dlq.orders dlq.unused --set errors.deadletterqueue.group.enable=true", "", exitOK)
	s.expect("queue reset mail --topic orders --to start --execute", "", exitOK)
	s.expect("config set group mail errors.deadletterqueue.topic.name=dlq.orders", "", exitOK)
	const warning = `dlq.orders is the dead-letter topic of queue "mail"`
	s.expect("topic delete dlq.unused", "", exitOK)
	s.expect("topic delete dlq.orders", "n\n", exitFailed, warning, "nothing was deleted")
	s.expect("topic delete dlq.orders --yes", "", exitOK, warning)
}

func TestGroupDeletionAsksBeforeOffsetsAreLost(t *testing.T) {
	s := newTerminal(t, servertest.Start(t, servertest.Options{}))
	s.expect("topic create orders refunds", "", exitOK)
	s.expect("group reset billing --topic orders --topic refunds --to start --execute", "", exitOK)
	s.expect("queue reset mail --topic orders --to start --execute", "", exitOK)

	s.expect("group delete billing", "n\n", exitFailed, "offsets in orders, refunds", "nothing was deleted")
	s.expect("group delete mail", "n\n", exitFailed, "Queue mail")
	s.expect("group offset-delete billing --topic orders", "n\n", exitFailed, "1 committed offset")
	s.expect("group export billing", "", exitOK, "orders,0,0", "refunds,0,0")

	s.expect("group offset-delete billing --topic orders --yes", "", exitOK, "deleted offset 0 of orders")
	s.expect("group delete billing", "y\n", exitOK, "billing: deleted")
	s.expect("group delete billing --if-exists", "", exitOK, "absent")
}

func TestACLDeletionAsksAboutDenyRulesThatItDoesNotName(t *testing.T) {
	s := newTerminal(t, servertest.Start(t, servertest.Options{Settings: map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"}}))
	s.expect("acl create --deny-principal mallory --deny-principal oscar --operation read --topic orders", "", exitOK)
	s.expect("acl create --allow-principal alice --operation read --topic orders --topic refunds", "", exitOK)

	s.expect("acl delete --topic orders", "n\n", exitFailed, "User:mallory", "nothing was deleted")
	s.expect("acl delete --topic refunds", "", exitOK, "User:alice")
	s.expect("acl delete --deny-principal oscar --topic orders", "", exitOK, "User:oscar")
	s.expect("acl delete --topic orders --yes", "", exitOK, "User:alice", "User:mallory")
}

func TestTrimAndResetRejectATimeInTheFuture(t *testing.T) {
	s := newTerminal(t, servertest.Start(t, servertest.Options{}))
	s.expect("topic create orders", "", exitOK)
	s.expect("produce orders", "order\n", exitOK)
	localTime := time.Now().UTC().Add(9 * time.Hour).Format("2006-01-02T15:04:05")
	for _, line := range []string{"topic trim orders --yes", "group reset billing --topic orders --execute", "queue reset mail --topic orders --execute"} {
		s.expect(line+" --to "+localTime, "", exitUsage, "is in the future")
		s.expect(line+" --to 1h", "", exitOK)
		skewed := time.Now().Add(30 * time.Second).Format(time.RFC3339)
		s.expect(strings.NewReplacer("--yes", "--dry-run", "--execute", "").Replace(line)+" --to "+skewed, "", exitOK)
	}
	s.expect("consume orders --until end", "", exitOK, "order")
}

func TestTierRejectsTheAdminAddressOfAnotherCluster(t *testing.T) {
	start := func() *servertest.Cluster {
		return servertest.Start(t, servertest.Options{Settings: map[string]string{"admin-addr": "127.0.0.1:0", "ringlog.remote.url": "file://" + t.TempDir()}})
	}
	local, remote := start(), start()
	s := newTerminal(t, remote)
	s.variables["RINGLOG_ADMIN"] = local.Server(1).AdminAddr().String()
	for _, name := range []string{"status", "verify", "held", "export"} {
		s.expect("tier "+name, "", exitUsage, "different clusters")
	}
	s.expect("tier status --admin "+local.Server(1).AdminAddr().String(), "", exitOK)
	s.variables["RINGLOG_ADMIN"] = remote.Server(1).AdminAddr().String()
	s.expect("tier status", "", exitOK)
}
