package releasetest

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/testenv"
)

// The release has to replay the journal and the staging file as this tree's write policy left them.
func TestReleaseServesAcknowledgedRecordsAfterAKillUnderLoad(t *testing.T) {
	forEachUpgrade(t, func(t *testing.T, u upgrade) {
		before := installAt(t, u.old, "", largeJournal)
		after := installAt(t, u.current, before.DataDirectory, largeJournal)
		before.Restart()
		before.client("", "topic create durable -p 2")
		before.client("", "topic create relaxed -p 2 -c flush.messages=1000000")
		for range testenv.Volume(2, 10) {
			before.Stop()
			after.Restart()
			acknowledged := after.killUnderLoad()
			before.Restart()
			before.expectRecords(acknowledged)
		}
	})
}

// killUnderLoad kills the broker once every producer has made progress, and returns the acknowledged records.
func (in installation) killUnderLoad() (acknowledged []*kgo.Record) {
	const (
		window          = 8 // records in flight for each producer
		acknowledgedMin = 40
	)
	ctx, cancel := context.WithTimeout(in.t.Context(), devcluster.Timeout)
	defer cancel()
	noise := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	var mutex sync.Mutex
	var progress, writers sync.WaitGroup
	var clients []*kgo.Client
	for _, topic := range []string{"durable", "relaxed"} {
		for _, size := range []struct{ min, max int }{{16, 1 << 10}, {64 << 10, 128 << 10}, {128 << 10, 400 << 10}} {
			client := in.connect(kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
				kgo.ProducerBatchMaxBytes(int32(size.max+256)), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
			clients = append(clients, client)
			progress.Add(1)
			count, progressed := 0, sync.OnceFunc(progress.Done)
			context.AfterFunc(ctx, progressed)
			for range window {
				writers.Go(func() {
					for ctx.Err() == nil {
						value := noise[rand.N(len(noise)-size.max):][:size.min+rand.N(size.max-size.min)]
						record, err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: value}).First()
						if err != nil {
							if ctx.Err() == nil {
								in.t.Errorf("produce to %s: %v", topic, err)
							}
							cancel()
							return
						}
						mutex.Lock()
						acknowledged = append(acknowledged, record)
						if count++; count == acknowledgedMin {
							progressed()
						}
						mutex.Unlock()
					}
				})
			}
		}
	}
	progress.Wait()
	err := ctx.Err()
	in.Kill()
	cancel()
	for _, client := range clients {
		client.Close()
	}
	writers.Wait()
	must(in.t, err)
	return acknowledged
}

// expectRecords checks that each record is served at its offset.
func (in operator) expectRecords(records []*kgo.Record) {
	position := func(r *kgo.Record) string { return fmt.Sprintf("%s/%d at offset %d", r.Topic, r.Partition, r.Offset) }
	missing := map[string][]byte{}
	for _, r := range records {
		missing[position(r)] = r.Value
	}
	if len(missing) != len(records) {
		in.t.Fatalf("%d records were acknowledged at %d offsets", len(records), len(missing))
	}
	consumer := in.connect(kgo.ConsumeTopics("durable", "relaxed"))
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(in.t.Context(), devcluster.Timeout)
	defer cancel()
	for len(missing) > 0 {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			in.t.Fatalf("%d of %d acknowledged records were not served: %v", len(missing), len(records), err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if want, ok := missing[position(r)]; ok && !bytes.Equal(r.Value, want) {
				in.t.Errorf("%s differs from the acknowledged record", position(r))
			}
			delete(missing, position(r))
		})
	}
	in.t.Logf("%d acknowledged records were served", len(records))
}
