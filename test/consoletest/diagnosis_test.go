package consoletest

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// command runs a command line against the cluster.
func (s *site) command(line string) string {
	s.t.Helper()
	return runShell(s.t, line, "RINGLOG_BROKERS="+strings.Join(s.Brokers(), ","), "RINGLOG_ADMIN="+s.Nodes[0].Admin)
}

// awaitOutput repeats a command line until its output has the texts, and returns that output.
func (s *site) awaitOutput(line string, texts ...string) (output string) {
	s.t.Helper()
	awaitSlowly(s.t, line, func() error {
		output = s.command(line)
		for _, text := range texts {
			if !strings.Contains(output, text) {
				return fmt.Errorf("%q is missing in %s", text, output)
			}
		}
		return nil
	})
	return output
}

// The console, the commands and their JSON must name the same cause.
func TestDiagnosesNameTheCause(t *testing.T) {
	s, b := startSite(t, "ringlog.lag.interval.ms=200"), startBrowser(t)
	s.create("payments", 1, nil)
	s.produce(&kgo.Record{Topic: "payments"}, &kgo.Record{Topic: "payments"})
	diagnoseOpenTransaction(s, b)
	diagnoseStoppedJob(s, b)
	diagnoseConnectWorker(s)
	diagnoseQuota(s, b)
	diagnoseSettings(s, b)
}

func diagnoseOpenTransaction(s *site, b *browser) {
	ctx := s.t.Context()
	member := s.client(kgo.ConsumerGroup("ledger"), kgo.ConsumeTopics("payments"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.DisableAutoCommit())
	for read := 0; read < 2; {
		fetches := member.PollFetches(ctx)
		must(s.t, fetches.Err())
		read += fetches.NumRecords()
	}
	must(s.t, member.CommitUncommittedOffsets(ctx))
	producer := s.client(kgo.TransactionalID("sink"), kgo.TransactionTimeout(10*time.Minute))
	must(s.t, producer.BeginTransaction())
	must(s.t, producer.ProduceSync(ctx, &kgo.Record{Topic: "payments"}).FirstErr())

	const summary = "waits behind an open transaction in 1 partition"
	b.visit(s.ui("group?group=ledger"), summary, "ringlog txn list", "open transaction at 2")
	s.awaitOutput("ringlog lag ledger --admin '' --interval 10ms", summary, "ringlog txn list", "open transaction at offset 2")
	s.awaitOutput("ringlog lag ledger --json --interval 10ms", `"open_transaction_offset": 2`, `-transaction"`)
	s.awaitOutput("ringlog group describe ledger", summary)

	must(s.t, producer.EndTransaction(ctx, kgo.TryCommit))
	must(s.t, member.PollFetches(ctx).Err())
	must(s.t, member.CommitUncommittedOffsets(ctx))
	b.visit(s.ui("group?group=ledger"), "consuming")
}

func diagnoseStoppedJob(s *site, b *browser) {
	s.commit("flink", "payments", 1)
	b.visit(s.ui("group?group=flink"), "no members", ", last commit ")
	b.visit(s.ui("groups?q=flink"), "last commit ")
	s.awaitOutput("ringlog lag flink --interval 10ms", "no members, last commit ")
	s.awaitOutput("ringlog group describe flink", ", last commit ")
	s.awaitOutput("ringlog lag flink --json --interval 10ms", `"commit_age_seconds"`)
	s.awaitOutput("ringlog group describe flink --json", `"commit_age_seconds"`)
}

func diagnoseConnectWorker(s *site) {
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType, join.InstanceID = "connect-cluster", "connect", new("worker")
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = 300_000, 300_000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "sessioned"}}
	joined, err := join.RequestWith(s.t.Context(), s.kafka)
	must(s.t, err)
	assign := kmsg.NewPtrSyncGroupRequest()
	assign.Group, assign.Generation, assign.MemberID, assign.InstanceID = join.Group, joined.Generation, joined.MemberID, join.InstanceID
	assign.ProtocolType, assign.Protocol = &join.ProtocolType, joined.Protocol
	assign.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: []byte("tasks")}}
	_, err = assign.RequestWith(s.t.Context(), s.kafka)
	must(s.t, err)
	if output := s.awaitOutput("ringlog group describe connect-cluster && ringlog group describe connect-cluster --json", "Stable, 1 member"); strings.Contains(output, "idle") {
		s.t.Errorf("the worker is called idle: %s", output)
	}
}

func diagnoseQuota(s *site, b *browser) {
	quota := kadm.AlterClientQuotaEntry{Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("bulk")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 50_000}}}
	_, err := s.admin.AlterClientQuotas(s.t.Context(), []kadm.AlterClientQuotaEntry{quota})
	must(s.t, err)
	producer := s.client(kgo.ClientID("bulk"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	ctx, cancel := context.WithCancel(s.t.Context())
	defer cancel()
	go func() {
		for producer.ProduceSync(ctx, &kgo.Record{Topic: "payments", Value: make([]byte, 50_000)}).FirstErr() == nil {
		}
	}()
	b.visit(s.ui("latency"), "A quota throttles 1 producer", "ringlog quota list", "The longest stage is")
	var page struct{ Advice string }
	s.await("the advice", func() error { return s.get(0, "latency", &page) })
	if !strings.Contains(page.Advice, "quota") || strings.Contains(page.Advice, "network") {
		s.t.Errorf("the advice is %q", page.Advice)
	}
}

// diagnoseSettings runs the remedy that the page shows.
func diagnoseSettings(s *site, b *browser) {
	s.command("ringlog config set broker 2 log.roll.ms=1800000")
	const remedy = "ringlog config set broker 2 --unset log.roll.ms"
	b.visit(s.ui("overview"), "Brokers differ: segment.ms", remedy)
	s.awaitOutput("ringlog cluster status --json || true", remedy)
	s.command(remedy)
	awaitSlowly(s.t, "equal settings", func() error {
		if b.open(s.ui("overview")); b.value(showing([]string{"Brokers differ"})) == "true" {
			return fmt.Errorf("the page shows %s", b.value("document.body.innerText"))
		}
		return nil
	})

	listed := s.command("ringlog settings")
	for _, name := range []string{"default.replication.factor", "min.insync.replicas"} {
		found := regexp.MustCompile(`(?m)^` + name + ` \(default (\d) in a cluster, 1 standalone\)`).FindStringSubmatch(listed)
		if actual := s.command("ringlog config get broker 1 " + name); found == nil || !strings.Contains(actual, found[1]) {
			s.t.Errorf("%s is listed as %q, but is %s", name, found, actual)
		}
	}
}
