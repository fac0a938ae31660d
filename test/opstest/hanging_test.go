package opstest

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/txnadmin"
	"ringlog/test/kit/testenv"
)

func TestRunbookTransactionsWhoseStateIsLostAreFoundAndAborted(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, _ := newBrokerWithDisks(t, 1, false)
	n.Argv = append(n.Argv, "--set", "transaction.state.log.num.partitions=1")
	must(t, n.Stop())
	must(t, s.Start(t.Context()))
	s.run("topic create t -p 1", "")
	begin := func(id string) *kgo.Client {
		producer := s.client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
		must(t, producer.BeginTransaction())
		must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(id)}).FirstErr())
		return producer
	}
	lost := begin("lost")
	id, epoch, err := lost.ProducerID(t.Context())
	must(t, err)
	topics, err := kadm.NewClient(lost).ListTopics(t.Context(), "t")
	must(t, err)
	commit := kmsg.NewPtrTxnOffsetCommitRequest()
	commit.TransactionalID, commit.Group, commit.ProducerID, commit.ProducerEpoch = "lost", "g", id, epoch
	commit.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", TopicID: topics["t"].ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 1}}}}
	_, err = (&kmsg.AddOffsetsToTxnRequest{TransactionalID: "lost", Group: "g", ProducerID: id, ProducerEpoch: epoch}).RequestWith(t.Context(), lost)
	must(t, err)
	_, err = commit.RequestWith(t.Context(), lost)
	must(t, err)
	must(t, n.Stop())
	must(t, os.RemoveAll(filepath.Dir(segmentFiles(t, "__transaction_state", n.DataDir)[0])))
	must(t, s.Start(t.Context()))
	s.awaitLossyFix("logs-lost")
	s.block("recovery.md#a-lost-last-log", n).run("__transaction_state").run("ringlog txn hanging")
	slow := begin("slow")

	s.awaitRemedy("transactions-hanging", "2 transaction(s)")
	if listed := runJSON[[]txnadmin.Hanging](s, "txn hanging"); len(listed) != 2 || listed[0].ProducerID != id || listed[1].ProducerID != id {
		t.Fatalf("hanging: %+v", listed)
	}
	s.fails(s.argv("txn hanging --abort"), "nothing was aborted")
	s.run(strings.Join(s.awaitLossyFix("transactions-hanging").Steps[0].Command[1:], " "), "Aborted 2 transactions.\nSalvage has the records of 1 transaction")
	s.eventually("cluster status", "is healthy")
	must(t, slow.EndTransaction(t.Context(), kgo.TryCommit))
	s.produceToEach("t", 1, "last")
	if got := s.valuesFrom("t", map[int32]kgo.Offset{0: kgo.NewOffset().At(0)}, kgo.FetchIsolationLevel(kgo.ReadCommitted())); !slices.Equal(got, []string{"slow", "last"}) {
		t.Errorf("read %q", got)
	}
}
