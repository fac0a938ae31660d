package extensiontest

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	"ringlog/extension"
)

var (
	rounds = flag.Int("rounds", 5, "rounds of each comparison")
	length = flag.Duration("length", 2*time.Second, "length of one measurement")
)

// load is a number of writers that each wait for one batch at a time.
type load struct{ writers, batch, bytes int }

// contender returns a function that writes one batch to a topic and waits until it is durable.
type contender struct {
	name    string
	prepare func(f *fixture, topic string, l load) func()
}

func valueOf(l load) []byte { return bytes.Repeat([]byte("0123456789"), l.bytes/10) }

var (
	overHTTP = contender{"http", func(f *fixture, topic string, l load) func() {
		body := []byte(`{"records":[` + strings.Join(slices.Repeat([]string{fmt.Sprintf(`{"value":%q}`, valueOf(l))}, l.batch), ",") + "]}")
		sender := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: l.writers}}
		f.Cleanup(sender.CloseIdleConnections)
		return func() {
			response := must(sender.Post(f.url+"/v1/topics/"+topic+"/records", "application/json", bytes.NewReader(body)))
			if text := must(io.ReadAll(response.Body)); response.Body.Close() != nil || response.StatusCode != http.StatusOK {
				panic(string(text))
			}
		}
	}}
	overKafka = contender{"kafka", func(f *fixture, topic string, l load) func() {
		producer, value := f.kafka(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0)), valueOf(l)
		return func() {
			records, pointers := make([]kgo.Record, l.batch), make([]*kgo.Record, l.batch)
			for i := range records {
				records[i].Value, pointers[i] = value, &records[i]
			}
			check(producer.ProduceSync(f.ctx, pointers...).FirstErr())
		}
	}}
	overNative = contender{"native", func(f *fixture, topic string, l load) func() {
		native := must(client.Dial(f.ctx, client.Config{Brokers: []string{f.server.NativeAddr()}}))
		f.Cleanup(native.Close)
		producer, r := must(native.NewProducer(f.ctx, client.ProducerConfig{})), client.Record{Topic: topic, Value: valueOf(l)}
		return func() {
			for range l.batch - 1 {
				check(producer.ProduceAsync(f.ctx, r, nil))
			}
			must(producer.Produce(f.ctx, r)) // the topic has one partition, so the others are durable too
		}
	}}
	inProcess = contender{"in-process", func(f *fixture, topic string, l load) func() {
		records := slices.Repeat([]extension.Record{{Value: valueOf(l)}}, l.batch)
		return func() { must(f.log.Append(f.ctx, topic, extension.AnyPartition, records...)) }
	}}
)

// compare interleaves the contenders on one broker, each time with a new topic, and reports durable records a second.
func compare(b *testing.B, l load, contenders ...contender) {
	f := start(b, "memory=1GiB|ringlog.journal.bytes=128MiB")
	f.ctx = b.Context() // the rounds can outlast the timeout of a test
	admin, rates := kadm.NewClient(f.kafka()), make([][]float64, len(contenders))
	for round := range *rounds {
		for n := range contenders {
			i := (n + round) % len(contenders)
			topic := fmt.Sprint(contenders[i].name, round)
			check(f.log.CreateTopic(f.ctx, topic, extension.TopicConfig{Partitions: 1}))
			write := contenders[i].prepare(f, topic, l)
			l.measure(write, *length/4)
			rates[i] = append(rates[i], l.measure(write, *length))
			check(must(admin.DeleteTopic(f.ctx, topic)).Err)
		}
	}
	for i, c := range contenders {
		slices.Sort(rates[i])
		median := rates[i][len(rates[i])/2]
		b.ReportMetric(median, c.name+"-records/s")
		b.Logf("%s-records/s: %.0f", c.name, rates[i])
	}
}

func (l load) measure(write func(), length time.Duration) float64 {
	var batches atomic.Int64
	var writers sync.WaitGroup
	began := time.Now()
	for range l.writers {
		writers.Go(func() {
			for ; time.Since(began) < length; batches.Add(1) {
				write()
			}
		})
	}
	writers.Wait()
	return float64(batches.Load()) * float64(l.batch) / time.Since(began).Seconds()
}

func BenchmarkHTTPAgainstKafka(b *testing.B) { compare(b, load{32, 100, 1000}, overHTTP, overKafka) }

func BenchmarkInProcessAgainstNative(b *testing.B) {
	b.Run("single", func(b *testing.B) { compare(b, load{1, 1, 100}, inProcess, overNative) })
	b.Run("batches", func(b *testing.B) { compare(b, load{32, 100, 100}, inProcess, overNative) })
}
