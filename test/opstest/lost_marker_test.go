package opstest

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
)

func TestCommittedRecordsOutliveTheirLostMarker(t *testing.T) {
	s := startRestoreSite(t, "transaction.state.log.num.partitions=1")
	s.run("topic create t -p 1 --replication-factor 1", "")
	ctx, cancel := context.WithTimeout(t.Context(), 2*devcluster.Timeout)
	defer cancel()
	producer := s.client(kgo.TransactionalID("id"))
	write := func(value string) error {
		must(t, producer.BeginTransaction())
		return producer.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr()
	}
	must(t, write("committed"))
	topics, err := kadm.NewClient(producer).ListTopics(ctx, "t")
	must(t, err)
	n := s.Nodes[topics["t"].Partitions[0].Leader-1]
	restore := s.snapshot(n)
	must(t, producer.EndTransaction(ctx, kgo.TryCommit))
	s.eventually("txn describe id", "CompleteCommit")
	must(t, n.Stop())
	restore()
	must(t, n.Start(ctx))

	if err := write("aborted"); !errors.Is(err, kerr.InvalidTxnState) {
		t.Fatalf("the next transaction got %v", err)
	}
	producer = s.client(kgo.TransactionalID("id"))
	must(t, write("next"))
	must(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	s.awaitRemedy("records-salvaged", "1 record(s)")
	s.fails(s.argv("salvage replay t --execute"), "--open-transactions")
	s.run("salvage replay t --execute --open-transactions replay", "")
	s.eventually("cluster status", "is healthy")
	s.produceToEach("t", 1, "last")
	if got := s.valuesFrom("t", map[int32]kgo.Offset{0: kgo.NewOffset().At(0)}, kgo.FetchIsolationLevel(kgo.ReadCommitted())); !slices.Equal(got, []string{"next", "committed", "last"}) {
		t.Errorf("read %q", got)
	}
}
