package txntest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

func TestMain(m *testing.M) {
	os.Setenv("GOTMPDIR", testenv.TempRoot())
	ringlogtest.QuickMain(m)
}

// rig is a broker with the topics "in" and "out" of one partition each.
type rig struct {
	*testing.T
	ctx  context.Context
	node *devcluster.Node
}

func start(t *testing.T) rig {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	cluster := ringlogtest.StartCluster(t, 1, "offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2", "log.cleaner.backoff.ms=50",
		"group.initial.rebalance.delay.ms=0")
	r := rig{t, ctx, cluster.Nodes[0]}
	admin := kadm.NewClient(connect(t, r.node.Kafka))
	defer admin.Close()
	created, err := admin.CreateTopics(ctx, 1, 1, nil, "in", "out")
	check(t, errors.Join(err, created.Error()))
	return r
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connect(t testing.TB, address string, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(address), kgo.ProducerLinger(0), kgo.MetadataMinAge(50 * time.Millisecond)}, options...)...)
	check(t, err)
	t.Cleanup(client.Close)
	return client
}

func (r rig) run(line string) string {
	r.Helper()
	output, err := exec.CommandContext(r.ctx, ringlogtest.Binary(r.T), append(strings.Fields(line), "--brokers", r.node.Kafka, "--timeout", "1m")...).CombinedOutput()
	if err != nil {
		r.Fatalf("%s: %v\n%s", line, err, output)
	}
	return string(output)
}

// expect waits until read-committed consumers of both protocols see exactly these values in "out".
func (r rig) expect(want ...string) {
	r.Helper()
	admin := kadm.NewClient(connect(r, r.node.Kafka))
	defer admin.Close()
	for _, flags := range []string{"", " --protocol native --native-addr " + r.node.Native} {
		for got := []string{""}; !slices.Equal(got, want); {
			stable, err := admin.ListCommittedOffsets(r.ctx, "out") // --until end would wait for an open transaction
			if check(r, r.ctx.Err()); err != nil || stable.Error() != nil {
				continue
			}
			got = strings.Fields(r.run(fmt.Sprint("consume out --isolation read_committed --until ", stable["out"][0].Offset, flags)))
			if len(got) > len(want) || !slices.Equal(got, want[:len(got)]) {
				r.Fatalf("consume%s: %q, want %q", flags, got, want)
			}
		}
	}
}

// begin opens a transaction with one record in "out", keyed by the value's first letter.
func (r rig) begin(producer *kgo.Client, value string) {
	r.Helper()
	check(r, producer.BeginTransaction())
	check(r, producer.ProduceSync(r.ctx, &kgo.Record{Topic: "out", Key: []byte(value[:1]), Value: []byte(value)}).FirstErr())
}

func (r rig) transact(producer *kgo.Client, value string, outcome kgo.TransactionEndTry) {
	r.Helper()
	r.begin(producer, value)
	check(r, producer.EndTransaction(r.ctx, outcome))
}

func (r rig) producer(id string, options ...kgo.Opt) *kgo.Client {
	return connect(r, r.node.Kafka, append([]kgo.Opt{kgo.TransactionalID(id), kgo.TransactionTimeout(10 * time.Minute)}, options...)...)
}

func (r rig) crash() {
	r.node.Kill()
	check(r, r.node.Start(r.ctx))
}
