package deploytest

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

type position struct {
	partition int32
	offset    int64
}

// workload produces in the background and remembers which records were acknowledged.
type workload struct {
	brokers []string
	stop    func()

	mu           sync.Mutex
	acknowledged map[string]position // by value
}

func startWorkload(t *testing.T, brokers ...string) *workload {
	ringlog(t, brokers[0], "topic create orders --partitions 6")
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic("orders"), kgo.MaxBufferedRecords(200),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.MetadataMinAge(200*time.Millisecond))
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	w := &workload{brokers: brokers, acknowledged: map[string]position{}}
	w.stop = sync.OnceFunc(func() { cancel(); running.Wait(); client.Close() })
	t.Cleanup(w.stop)
	running.Go(func() {
		tick := time.Tick(200 * time.Microsecond)
		for n := 0; ctx.Err() == nil; n++ {
			client.Produce(ctx, kgo.StringRecord(fmt.Sprintf("%0100d", n)), w.record)
			<-tick
		}
	})
	w.awaitProgress(t)
	return w
}

func (w *workload) record(r *kgo.Record, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil {
		w.acknowledged[string(r.Value)] = position{r.Partition, r.Offset}
	}
}

func (w *workload) snapshot() map[string]position {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.acknowledged)
}

// awaitProgress needs every partition to accept writes: the records of a stalled one would fill the client's buffer first.
func (w *workload) awaitProgress(t *testing.T) {
	t.Helper()
	target := len(w.snapshot()) + 1500
	await(t, "acknowledgements", func() bool { return len(w.snapshot()) >= target })
}

// verify stops producing and reads every acknowledged record at its offset, as a member of a group.
func (w *workload) verify(t *testing.T) {
	t.Helper()
	w.stop()
	missing := w.snapshot()
	total := len(missing)
	client, err := kgo.NewClient(kgo.SeedBrokers(w.brokers...), kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("verify"))
	must(t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	for len(missing) > 0 {
		if ctx.Err() != nil {
			t.Fatalf("%d of %d acknowledged records are missing", len(missing), total)
		}
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if missing[string(r.Value)] == (position{r.Partition, r.Offset}) {
				delete(missing, string(r.Value))
			}
		})
	}
	t.Logf("read all %d acknowledged records", total)
}
