package releasetest

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestStandaloneBrokerRollsBackUntilItIsFinalized(t *testing.T) {
	forEachUpgrade(t, testStandaloneRollback)
}

func testStandaloneRollback(t *testing.T, u upgrade) {
	before := installAt(t, u.old, "", "--set", small[1])
	// The broker is open although it has users, which needs an approval.
	after := installAt(t, u.current, before.DataDirectory, "--set", small[1], "--set", "ringlog.remove.security=sasl:1")
	var written string
	for i, in := range []installation{before, after, before, after} {
		in.Restart()
		topic := fmt.Sprint("topic-", i)
		in.client("", "topic create "+topic)
		in.client("secret", "user create --password-stdin "+topic)
		in.commitTransaction("writer", &kgo.Record{Topic: "topic-0", Value: []byte(topic)})
		written += topic + "\n"
		in.awaitOutput("consume topic-0 --isolation read_committed --until end", true, written)
		in.useQueuesAndConsole(i)
		current := operator{t: t, binary: u.current, brokers: in.Address}
		if in.binary == u.current {
			in.sendRejectedRequests()
		}
		current.expectLevel(u.level, in.binary == u.current && u.raisesLevel())
		in.Kill()
	}
	if !u.raisesLevel() {
		return
	}
	after.Restart()
	after.finalize()
	after.Stop()
	u.expectRefusedDirectory(t, []string{"serve", "--data-dir", before.DataDirectory, "--kafka-addr", before.Address, "--admin-addr", "off"}, before.DataDirectory)
}

// useQueuesAndConsole has each of four process lifetimes continue from what the last one stored.
func (in installation) useQueuesAndConsole(lifetime int) {
	switch lifetime {
	case 0:
		in.client("", "topic create orders")
		in.client("a\nb\nc\n", "produce orders")
		in.client("", "group reset billing --topic orders --to 1 --execute")
		in.populateQueue()
	case 1:
		in.expectJobs("mailer", "jobs", nil, "released#2", "waiting#1")
		in.consoleChanges()
		in.frontendRoutes()
	case 2:
		in.awaitOutput("group describe billing --json", true, `"committed": 2`)
		in.awaitOutput("group describe web --json", true, `"committed": 3`)
		in.expectJobs("mailer", "jobs", nil, "exhausted#1", "rejected#1") // the console has re-driven them
	case 3:
		in.awaitQueue(queueCounts{Start: 3, Lag: 1, BackedOff: 1})
	}
}

func (in operator) commitTransaction(id string, records ...*kgo.Record) {
	in.t.Helper()
	client := in.connect(kgo.TransactionalID(id), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	must(in.t, client.BeginTransaction())
	must(in.t, client.ProduceSync(in.t.Context(), records...).FirstErr())
	must(in.t, client.EndTransaction(in.t.Context(), kgo.TryCommit))
}

// sendRejectedRequests asks for features of higher levels in ways that must change nothing.
func (in operator) sendRejectedRequests() {
	in.t.Helper()
	for _, line := range []string{
		"config set group other share.delivery.count.limit=0",
		"mirror create other --topics ( --source " + in.brokers,
		"queue reset other --topic absent --to start --execute",
	} {
		if _, err := in.tryClient("", line); err == nil {
			in.t.Errorf("%s succeeded", line)
		}
	}
	in.client("", "config set group other share.delivery.count.limit=3 --dry-run")
	in.client("", "cluster upgrade finalize --dry-run")
	request := kmsg.NewPtrShareGroupHeartbeatRequest()
	request.GroupID, request.MemberID = "other", "member" // a member cannot join without topics
	response, err := request.RequestWith(in.t.Context(), in.connect().SeedBrokers()[0])
	if must(in.t, err); response.ErrorCode == 0 {
		in.t.Error("an invalid ShareGroupHeartbeat succeeded")
	}
}
