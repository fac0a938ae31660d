package opstest

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/testenv"
)

func TestRunbookLaggingGroup(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, _ := newBrokerWithDisks(t, 1, false)
	s.seedOrders()
	s.eventually("lag", "billing")
	// Whether doctor warns depends on the host.
	s.block("troubleshooting.md#troubleshooting", n).run("is healthy").exits("checks passed", 0, 7).run("billing")
	s.block("troubleshooting.md#consumer-lag", n).run("orders").run("orders")
}

func TestRunbookStuckTransaction(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, _ := newBrokerWithDisks(t, 1, false)
	s.run("topic create orders -p 1", "")
	producer := s.client(kgo.TransactionalID("billing-1"), kgo.TransactionTimeout(10*time.Minute))
	must(t, producer.BeginTransaction())
	must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("open")}).FirstErr())
	s.produceToEach("orders", 1, "last")
	s.block("transactions.md#stuck-transactions", n).run("Ongoing").run("orders").run("billing-1")
	if got := s.valuesFrom("orders", map[int32]kgo.Offset{0: kgo.NewOffset().At(0)}, kgo.FetchIsolationLevel(kgo.ReadCommitted())); !slices.Equal(got, []string{"last"}) {
		t.Errorf("read %q", got)
	}
}
