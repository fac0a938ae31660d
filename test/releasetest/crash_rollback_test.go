package releasetest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/testenv"
	"ringlog/test/kit/tracked"
)

// The release has to replay the journal and the staging file as this tree's write policy left them.
func TestReleaseServesAcknowledgedRecordsAfterAKillUnderLoad(t *testing.T) {
	forEachUpgrade(t, func(t *testing.T, u upgrade) {
		before := installAt(t, u.old, "", largeJournal)
		after := installAt(t, u.current, before.DataDirectory, largeJournal)
		before.Restart()
		topics := before.createLoadTopics(2)
		for range testenv.Volume(2, 10) {
			before.Stop()
			after.Restart()
			after.killUnderLoad(topics)
			before.Restart()
			before.expectRecords(topics)
		}
	})
}

// loadTopics are a durable and a relaxed topic, with all that was ever sent to them.
type loadTopics struct {
	all        []*tracked.Topic
	partitions int
}

func (in installation) createLoadTopics(partitions int) loadTopics {
	in.client("", fmt.Sprintf("topic create durable -p %d", partitions))
	in.client("", fmt.Sprintf("topic create relaxed -p %d -c flush.messages=1000000", partitions))
	return loadTopics{[]*tracked.Topic{tracked.NewTopic("durable"), tracked.NewTopic("relaxed")}, partitions}
}

// killUnderLoad kills the broker once every producer has made progress.
func (in installation) killUnderLoad(topics loadTopics) {
	const (
		window          = 8 // records in flight for each producer
		acknowledgedMin = 40
	)
	ctx, cancel := context.WithTimeout(in.t.Context(), devcluster.Timeout)
	defer cancel()
	noise := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	var progress, writers sync.WaitGroup
	var clients []*kgo.Client
	for _, topic := range topics.all {
		for _, size := range []struct{ min, max int }{{16, 1 << 10}, {64 << 10, 128 << 10}, {128 << 10, 400 << 10}} {
			client := in.connect(kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
				kgo.ProducerBatchMaxBytes(int32(size.max+256)), tracked.Partitioner())
			clients = append(clients, client)
			progress.Add(1)
			count, progressed := new(atomic.Int64), sync.OnceFunc(progress.Done)
			context.AfterFunc(ctx, progressed)
			for writer := range window {
				name := fmt.Sprintf("writer %d of up to %d bytes", writer, size.max)
				writers.Go(func() {
					for n := writer; ctx.Err() == nil; n++ {
						value := noise[rand.N(len(noise)-size.max):][:size.min+rand.N(size.max-size.min)]
						if err := topic.Produce(ctx, client, topic.NewRecord(name, n%topics.partitions, value)); err != nil {
							if ctx.Err() == nil {
								in.t.Errorf("produce to %s: %v", topic.Name, err)
							}
							cancel()
							return
						}
						if count.Add(1) == acknowledgedMin {
							progressed()
						}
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
}

// expectRecords reads both topics from their start and checks them.
func (in operator) expectRecords(topics loadTopics) {
	ctx, cancel := context.WithTimeout(in.t.Context(), devcluster.Timeout)
	defer cancel()
	for _, topic := range topics.all {
		consumer := in.connect(kgo.ConsumeTopics(topic.Name))
		must(in.t, topic.Verify(ctx, consumer))
		consumer.Close()
		in.t.Logf("%d acknowledged records of %s were served", topic.Acknowledged(), topic.Name)
	}
}
