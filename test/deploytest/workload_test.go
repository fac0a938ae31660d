package deploytest

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/tracked"
)

// workload produces in the background and remembers which records were acknowledged.
type workload struct {
	brokers []string
	stop    func()
	orders  *tracked.Topic
}

func startWorkload(t *testing.T, brokers ...string) *workload {
	const partitions = 6
	ringlog(t, brokers[0], fmt.Sprint("topic create orders --partitions ", partitions))
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.MaxBufferedRecords(200),
		tracked.Partitioner(), kgo.MetadataMinAge(200*time.Millisecond))
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	w := &workload{brokers: brokers, orders: tracked.NewTopic("orders")}
	w.stop = sync.OnceFunc(func() { cancel(); running.Wait(); client.Close() })
	t.Cleanup(w.stop)
	running.Go(func() {
		tick := time.Tick(200 * time.Microsecond)
		for n := 0; ctx.Err() == nil; n++ {
			client.Produce(ctx, w.orders.NewRecord("workload", n%partitions, fmt.Appendf(nil, "%0100d", n)), w.orders.Settle)
			<-tick
		}
	})
	w.awaitProgress(t)
	return w
}

// awaitProgress needs every partition to accept writes: the records of a stalled one would fill the client's buffer first.
func (w *workload) awaitProgress(t *testing.T) {
	t.Helper()
	target := w.orders.Acknowledged() + 1500
	await(t, "acknowledgements", func() bool { return w.orders.Acknowledged() >= target })
}

// verify stops producing and checks the whole topic, which it reads as a member of a group.
func (w *workload) verify(t *testing.T) {
	t.Helper()
	w.stop()
	client, err := kgo.NewClient(kgo.SeedBrokers(w.brokers...), kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("verify"))
	must(t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	must(t, w.orders.Verify(ctx, client))
	t.Logf("read all %d acknowledged records", w.orders.Acknowledged())
}
