package charttest

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/tracked"
)

func (n namespace) host(broker int) string {
	return fmt.Sprintf("ringlog-%d.ringlog.%s.svc", broker, n.Name)
}

func (n namespace) address(broker int) string { return n.host(broker) + ":9092" }

// dialer gives up early, because the old address of a pod does not respond at all.
var dialer = net.Dialer{Timeout: 2 * time.Second}

// client connects as a pod would, unless the options say otherwise.
func (n namespace) client(options ...kgo.Opt) *kgo.Client {
	defaults := []kgo.Opt{kgo.SeedBrokers("ringlog." + n.Name + ".svc:9092"), kgo.Dialer(dialer.DialContext), kgo.MetadataMinAge(100 * time.Millisecond), tracked.Partitioner()}
	client, err := kgo.NewClient(append(defaults, options...)...)
	must(n.t, err)
	n.t.Cleanup(client.Close)
	return client
}

// writer produces records to the topic "orders", with idempotence and acks=all.
type writer struct {
	t           *testing.T
	client      *kgo.Client
	orders      *tracked.Topic
	longestWait time.Duration
	stop        atomic.Bool
	done        chan error
}

const (
	partitions      = 6
	writeInterval   = 50 * time.Millisecond
	recordsPerWrite = 20
)

func (n namespace) startWriter(client *kgo.Client) *writer {
	n.mustCLI("", fmt.Sprint("topic create orders --partitions ", partitions))
	w := &writer{t: n.t, client: client, orders: tracked.NewTopic("orders"), done: make(chan error, 1)}
	go func() { w.done <- w.run(n.t.Context()) }()
	w.awaitProgress()
	return w
}

func (w *writer) run(ctx context.Context) error {
	for ticks := time.Tick(writeInterval); !w.stop.Load(); <-ticks {
		var records []*kgo.Record
		for i := range recordsPerWrite {
			records = append(records, w.orders.NewRecord("writer", i%partitions, []byte("order")))
		}
		began := time.Now()
		if err := w.orders.Produce(ctx, w.client, records...); err != nil {
			return err
		}
		w.longestWait = max(w.longestWait, time.Since(began))
	}
	return nil
}

func (w *writer) awaitProgress() {
	w.t.Helper()
	want := w.orders.Acknowledged() + 10*recordsPerWrite
	await(w.t, func() error {
		if len(w.done) > 0 {
			w.t.Fatalf("the producer failed: %v", <-w.done)
		}
		if got := w.orders.Acknowledged(); got < want {
			return fmt.Errorf("the producer is stuck at %d", got)
		}
		return nil
	})
}

// verify stops the writer, and checks that the topic has each acknowledged record once and nothing else.
func (w *writer) verify() {
	w.t.Helper()
	w.awaitProgress()
	w.stop.Store(true)
	must(w.t, <-w.done)
	w.t.Logf("%d records acknowledged; the longest write took %v", w.orders.Acknowledged(), w.longestWait.Round(time.Millisecond))
	ctx, cancel := context.WithTimeout(w.t.Context(), 3*time.Minute)
	defer cancel()
	w.client.AddConsumeTopics(w.orders.Name)
	if err := w.orders.Verify(ctx, w.client); err != nil {
		w.t.Error(err)
	}
}
