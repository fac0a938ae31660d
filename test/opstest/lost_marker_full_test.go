package opstest

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/testenv"
)

func TestAbortWithoutRoomInSalvageWarns(t *testing.T) {
	testenv.SoakOnly(t)
	s := startRestoreSite(t, "transaction.state.log.num.partitions=1", "ringlog.salvage.max.bytes=1")
	s.run("topic create t -p 1 --replication-factor 1", "")
	producer := s.client(kgo.TransactionalID("id"))
	must(t, producer.BeginTransaction())
	must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("committed")}).FirstErr())
	topics, err := kadm.NewClient(producer).ListTopics(t.Context(), "t")
	must(t, err)
	n := s.Nodes[topics["t"].Partitions[0].Leader-1]
	restore := s.snapshot(n)
	must(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	s.eventually("txn describe id", "CompleteCommit")
	must(t, n.Stop())
	restore()
	must(t, n.Start(t.Context()))

	s.awaitRemedy("transactions-hanging", "ringlog.salvage.max.bytes")
	s.run(strings.Join(s.awaitLossyFix("transactions-hanging").Steps[0].Command[1:], " "), "no copy in salvage of the transaction at offset 0 of t-0")
	s.run("consume t --until end --isolation read_uncommitted", "committed")
}
