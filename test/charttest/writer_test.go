package charttest

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func (n namespace) host(broker int) string {
	return fmt.Sprintf("ringlog-%d.ringlog.%s.svc", broker, n.Name)
}

func (n namespace) address(broker int) string { return n.host(broker) + ":9092" }

// dialer gives up early, because the old address of a pod does not respond at all.
var dialer = net.Dialer{Timeout: 2 * time.Second}

// client connects as a pod would, unless the options say otherwise.
func (n namespace) client(options ...kgo.Opt) *kgo.Client {
	defaults := []kgo.Opt{kgo.SeedBrokers("ringlog." + n.Name + ".svc:9092"), kgo.Dialer(dialer.DialContext), kgo.MetadataMinAge(100 * time.Millisecond)}
	client, err := kgo.NewClient(append(defaults, options...)...)
	must(n.t, err)
	n.t.Cleanup(client.Close)
	return client
}

// writer produces consecutive numbers to the topic "orders", with idempotence and acks=all.
type writer struct {
	t            *testing.T
	client       *kgo.Client
	acknowledged atomic.Int64
	longestWait  time.Duration
	stop         atomic.Bool
	done         chan error
}

const (
	partitions      = 6
	writeInterval   = 50 * time.Millisecond
	recordsPerWrite = 20
)

func (n namespace) startWriter(client *kgo.Client) *writer {
	n.mustCLI("", fmt.Sprint("topic create orders --partitions ", partitions))
	w := &writer{t: n.t, client: client, done: make(chan error, 1)}
	go func() { w.done <- w.run(n.t.Context()) }()
	w.awaitProgress()
	return w
}

func (w *writer) run(ctx context.Context) error {
	for ticks := time.Tick(writeInterval); !w.stop.Load(); <-ticks {
		var records []*kgo.Record
		for i := range int64(recordsPerWrite) {
			number := strconv.AppendInt(nil, w.acknowledged.Load()+i, 10)
			records = append(records, &kgo.Record{Topic: "orders", Key: number, Value: number})
		}
		began := time.Now()
		if err := w.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return err
		}
		w.longestWait = max(w.longestWait, time.Since(began))
		w.acknowledged.Add(recordsPerWrite)
	}
	return nil
}

func (w *writer) awaitProgress() {
	w.t.Helper()
	want := w.acknowledged.Load() + 10*recordsPerWrite
	await(w.t, func() error {
		if len(w.done) > 0 {
			w.t.Fatalf("the producer failed: %v", <-w.done)
		}
		if got := w.acknowledged.Load(); got < want {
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
	values, copies := w.readAll(), map[string]int{}
	for _, value := range values {
		copies[value]++
	}
	acknowledged, missing, duplicated := int(w.acknowledged.Load()), 0, 0
	for number := range acknowledged {
		switch count := copies[strconv.Itoa(number)]; {
		case count == 0:
			missing++
		case count > 1:
			duplicated++
		}
	}
	w.t.Logf("%d records acknowledged, %d stored, %d missing, %d duplicated; the longest write took %v",
		acknowledged, len(values), missing, duplicated, w.longestWait.Round(time.Millisecond))
	if missing > 0 || len(values) != acknowledged {
		w.t.Error("the topic does not have each record once")
	}
}

// readAll reads up to the end offsets, so it also finds duplicates that follow the last new record.
func (w *writer) readAll() (values []string) {
	ctx, cancel := context.WithTimeout(w.t.Context(), 3*time.Minute)
	defer cancel()
	var ends kadm.ListedOffsets
	await(w.t, func() (err error) {
		if ends, err = kadm.NewClient(w.client).ListEndOffsets(w.t.Context(), "orders"); err != nil {
			return err
		}
		return ends.Error()
	})
	stored := 0
	ends.Each(func(end kadm.ListedOffset) { stored += int(end.Offset) })
	for w.client.AddConsumeTopics("orders"); len(values) < stored; {
		fetches := w.client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			w.t.Fatalf("read %d of %d records: %v", len(values), stored, err)
		}
		fetches.EachRecord(func(record *kgo.Record) { values = append(values, string(record.Value)) })
	}
	return values
}
