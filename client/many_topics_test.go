package client_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/client"
	"ringlog/test/kit/ringlogtest"
)

func topicNames(count int) (names []string) {
	for i := range count {
		names = append(names, fmt.Sprintf("topic-%05d", i))
	}
	return names
}

func (f *fixture) writeToEach(topics []string) {
	p := f.producer(client.ProducerConfig{AutoCreateTopics: true})
	for _, topic := range topics {
		f.check(p.ProduceAsync(f.ctx, client.Record{Topic: topic}, nil))
	}
	f.check(p.Close(f.ctx))
}

// The work of both sides is proportional to the metadata that the client receives.
func TestMetadataTrafficIsLinear(t *testing.T) {
	t.Parallel()
	const count, describedBytes = 200, 44 // of one topic
	broker, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	f, topics := newFixture(t, broker.Address, client.Config{Brokers: []string{address}}, client.TopicConfig{}), topicNames(count)
	// wantFewReloads allows for the reload every 10 s.
	wantFewReloads := func(what string, allowed int64, run func()) {
		before, start := f.bytesFrom(address).Load(), time.Now()
		run()
		reloads := (f.bytesFrom(address).Load() - before) / (count * describedBytes)
		if t.Logf("%s: as many bytes as %d full reloads", what, reloads); reloads > allowed+int64(time.Since(start)/(10*time.Second)) {
			t.Errorf("%s: want at most %d", what, allowed)
		}
	}
	wantFewReloads("first writes", 60, func() { f.writeToEach(topics) })

	admin := kadm.NewClient(f.franz())
	wantFewReloads("changes of 10 topics", 3, func() {
		for _, topic := range topics[:10] {
			_, err := admin.UpdatePartitions(f.ctx, 2, topic)
			for info := (client.TopicInfo{}); err == nil && info.Partitions != 2; <-time.After(10 * time.Millisecond) {
				f.check(f.ctx.Err())
				info, err = f.DescribeTopic(f.ctx, topic)
			}
			f.check(err)
		}
	})
}

// BenchmarkFirstWrite writes one record to each topic of a new broker. Use -benchtime 1x, and -rounds.
func BenchmarkFirstWrite(b *testing.B) {
	counts := []int{200, 500, 1000, 2000}
	for _, mode := range []string{"existing", "on-demand"} {
		b.Run(mode, func(b *testing.B) {
			seconds := map[int][]float64{}
			for range *rounds {
				for _, count := range counts {
					seconds[count] = append(seconds[count], firstWrite(b, count, mode == "existing").Seconds())
				}
			}
			for _, count := range counts {
				s := slices.Sorted(slices.Values(seconds[count]))
				b.Logf("s-for-%d: %.3f", count, s)
				b.ReportMetric(s[len(s)/2]*1000/float64(count), fmt.Sprintf("ms/topic-of-%d", count))
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

func firstWrite(b *testing.B, count int, existing bool) time.Duration {
	broker, address := ringlogtest.StartNative(b, ringlogtest.Options{})
	defer broker.Kill()
	f, topics := newFixture(b, broker.Address, client.Config{Brokers: []string{address}}, client.TopicConfig{}), topicNames(count)
	defer f.Close()
	if admin := f.franz(); existing {
		for chunk := range slices.Chunk(topics, 200) {
			created, err := kadm.NewClient(admin).CreateTopics(f.ctx, 1, 1, nil, chunk...)
			f.check(err)
			f.check(created.Error())
		}
	}
	start := time.Now()
	f.writeToEach(topics)
	return time.Since(start)
}
