package client_test

import (
	"bytes"
	"context"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

func TestSingleBroker(t *testing.T) {
	t.Parallel()
	broker, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	for _, test := range []struct {
		name       string
		partitions int32
		run        func(*fixture)
	}{
		{"codecs", 1, codecs}, {"keys", 7, keys}, {"sticky", 3, sticky}, {"seek", 1, seek}, {"rejections", 1, rejections},
		{"lost responses", 3, lostResponses}, {"full buffer", 1, fullBuffer}, {"delivery timeout", 1, deliveryTimeout},
		{"topic changes", 1, topicChanges}, {"group resumes", 3, groupResumes}, {"stalled member", 1, stalledMember},
		{"classic franz-go member", 4, func(f *fixture) { sharedGroup(f, kgo.HeartbeatInterval(100*time.Millisecond)) }},
		{"KIP-848 franz-go member", 4, func(f *fixture) { sharedGroup(f, kgo.ServerSideBalancer()) }},
		{"short polls", 1, shortPolls}, {"large records", 2, largeRecords},
		{"pause", 2, pauseAndResume}, {"paused member", 1, pausedMember}, {"static member", 2, staticMember}, {"invalid settings", 1, invalidSettings},
		{"pattern", 1, func(f *fixture) { pattern(f, "") }}, {"pattern in a group", 1, func(f *fixture) { pattern(f, f.topic) }},
		{"close commits confirmed records", 1, closeCommitsConfirmed}, {"kept records", 1, keptRecords}, {"reused records", 1, reusedRecords},
		{"start is committed", 2, startIsCommitted}, {"start in a group with members", 2, startWithMembers}, {"start with a pattern", 1, startWithPattern},
		{"isolation", 1, func(f *fixture) { isolation(f, address) }}, {"failed transaction", 1, failedTransaction},
		{"start with pending offsets", 1, startWithPendingOffsets}, {"abort without the consumer", 1, abortWithoutConsumer},
		{"close after cancel", 1, closeAfterCancel}, {"out of range with Latest", 1, outOfRangeWithLatest},
		{"acks leader", 3, acksLeader}, {"acks none", 3, acksNone},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			test.run(newFixture(t, broker.Address, client.Config{Brokers: []string{address}}, client.TopicConfig{Partitions: test.partitions}))
		})
	}
}

func codecs(f *fixture) {
	c := f.consumer(client.ConsumerConfig{MaxPollRecords: 7, PrefetchBytes: 1})
	fields, offset := [][]byte{nil, {}, {0, 255}, bytes.Repeat([]byte("abc"), 9000)}, int64(0)
	for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		p := f.producer(client.ProducerConfig{Compression: codec})
		var want []client.Record
		for i := range 32 {
			r := client.Record{Topic: f.topic, Offset: offset, Key: fields[i%4], Value: fields[i/4%4], Timestamp: time.UnixMilli(time.Now().UnixMilli() - offset),
				Headers: []client.Header{{Key: []byte("h"), Value: fields[i%3]}}}
			want, offset = append(want, r), offset+1
			f.check(p.ProduceAsync(f.ctx, r, func(result client.Result, err error) {
				if err != nil || result.Offset != r.Offset {
					f.Errorf("got %v, %v; want offset %d", result, err, r.Offset)
				}
			}))
		}
		if !reflect.DeepEqual(f.read(c, len(want)), want) {
			f.Fatalf("%s: records differ", codec)
		}
	}
}

// keys compares with franz-go's implementation of the Java partitioner.
func keys(f *fixture) {
	p, java := f.producer(client.ProducerConfig{}), kgo.StickyKeyPartitioner(nil).ForTopic(f.topic)
	for key := []byte{}; len(key) < 200; key = append(key, byte(len(key)*37)) {
		want := java.Partition(&kgo.Record{Key: key}, 7)
		f.check(p.ProduceAsync(f.ctx, client.Record{Topic: f.topic, Key: key}, func(result client.Result, err error) {
			if err != nil || int(result.Partition) != want {
				f.Errorf("key %x: %v, %v; want partition %d", key, result, err, want)
			}
		}))
	}
	f.check(p.Flush(f.ctx))
}

func sticky(f *fixture) {
	p, counts := f.producer(client.ProducerConfig{}), [3]int{}
	for range 8 {
		result, err := p.Produce(f.ctx, client.Record{Topic: f.topic, Value: make([]byte, 4096)})
		f.check(err)
		counts[result.Partition]++
	}
	if max(counts[0], counts[1], counts[2]) != 4 || min(counts[0], counts[1], counts[2]) != 0 {
		f.Errorf("records per partition: %v, want two runs of 16 KiB", counts)
	}
}

func seek(f *fixture) {
	p, base := f.producer(client.ProducerConfig{Compression: "lz4"}), time.Now().Add(-time.Hour)
	for n := range 100 {
		r := f.numbered(n)
		r.Timestamp = base.Add(time.Duration(n) * time.Second)
		f.check(p.ProduceAsync(f.ctx, r, nil))
	}
	f.check(p.Flush(f.ctx))
	c, at := f.consumer(client.ConsumerConfig{MaxPollRecords: 1}), client.TopicPartition{Topic: f.topic}
	for position, want := range map[client.Position]int{client.AtOffset(42): 42, client.AtTime(base.Add(69500 * time.Millisecond)): 70, client.Earliest(): 0} {
		f.check(c.Seek(f.ctx, at, position))
		f.wantNumbers(f.read(c, 2), want, want+2)
	}
	f.check(c.Seek(f.ctx, at, client.AtTime(base.Add(24*time.Hour))))
	f.send(p, 100, 101)
	f.wantNumbers(f.read(c, 1), 100, 101)
	f.check(c.Seek(f.ctx, at, client.AtOffset(5000)))
	_, err := c.Poll(f.ctx)
	f.wantErr(err, client.ErrOffsetOutOfRange)
	f.wantNumbers(f.read(c, 1), 0, 1)
	f.wantErr(c.Seek(f.ctx, client.TopicPartition{Topic: "other"}, client.Latest()), client.ErrNotAssigned)
}

func rejections(f *fixture) {
	f.wantErr(f.CreateTopic(f.ctx, f.topic, client.TopicConfig{}), client.ErrTopicExists)
	f.wantErr(f.CreateTopic(f.ctx, "bad", client.TopicConfig{Configs: map[string]string{"no": "1"}}), client.ErrInvalidRequest)
	f.wantErr(f.CreateTopic(f.ctx, "brief", client.TopicConfig{Configs: map[string]string{"retention.ms": "7"}}), client.ErrInvalidRequest)
	f.check(f.CreateTopic(f.ctx, "week", client.TopicConfig{Configs: map[string]string{"retention.ms": "7d"}}))
	p := f.producer(client.ProducerConfig{ManualPartition: true, BatchBytes: 1})
	for i, bad := range []struct {
		client.Record
		want error
	}{
		{client.Record{Topic: "missing"}, client.ErrUnknownTopic},
		{client.Record{Topic: "a b"}, client.ErrInvalidTopic},
		{client.Record{Topic: f.topic, Partition: -1}, client.ErrUnknownTopic},
		{client.Record{Topic: f.topic, Value: make([]byte, 2<<20)}, client.ErrTooLarge},
		{client.Record{Topic: f.topic, Timestamp: time.Now().AddDate(50, 0, 0)}, client.ErrInvalidRecord},
	} {
		f.send(p, 6*i, 6*i+3)
		err := p.ProduceAsync(f.ctx, bad.Record, nil)
		if f.send(p, 6*i+3, 6*i+6); err == nil {
			err = p.Flush(f.ctx)
		}
		f.wantErr(err, bad.want)
	}
	f.wantNumbers(f.read(f.consumer(client.ConsumerConfig{}), 30), 0, 30)
	f.check(p.Close(f.ctx))
	f.wantErr(p.ProduceAsync(f.ctx, f.numbered(0), nil), client.ErrClosed)
	_, err := f.producer(client.ProducerConfig{AutoCreateTopics: true}).Produce(f.ctx, client.Record{Topic: "on-demand"})
	f.check(err)
}

func lostResponses(f *fixture) {
	p := f.producer(client.ProducerConfig{BatchBytes: 300})
	for round := range 5 {
		f.lose.Store(1)
		f.send(p, 400*round, 400*round+400)
		f.check(p.Flush(f.ctx))
	}
	c := f.consumer(client.ConsumerConfig{PrefetchBytes: 2000})
	records := f.read(c, 100)
	f.lose.Store(2)
	f.wantNumbers(append(records, f.read(c, 2000-len(records))...), 0, 2000)
}

func fullBuffer(f *fixture) {
	p, c := f.producer(client.ProducerConfig{BufferBytes: 400, MaxBlock: time.Millisecond}), f.consumer(client.ConsumerConfig{})
	f.deaf.Store(true)
	f.send(p, 0, 10)
	f.wantErr(p.ProduceAsync(f.ctx, f.numbered(10), nil), client.ErrBufferFull)
	f.deaf.Store(false)
	f.wantNumbers(f.read(c, 10), 0, 10)

	f.check(p.Flush(f.ctx))
	f.deaf.Store(true)
	var abandoned error
	f.check(p.ProduceAsync(f.ctx, f.numbered(10), func(_ client.Result, err error) { abandoned = err }))
	ctx, cancel := context.WithCancel(f.ctx)
	cancel()
	f.wantErr(p.Close(ctx), context.Canceled)
	f.wantErr(abandoned, client.ErrClosed)
}

// deliveryTimeout checks that the record after a timed-out one is not mistaken for its retry.
func deliveryTimeout(f *fixture) {
	p := f.producer(client.ProducerConfig{DeliveryTimeout: 300 * time.Millisecond})
	store := func(n int) int64 {
		for {
			result, err := p.Produce(f.ctx, f.numbered(n))
			if err == nil {
				return result.Offset
			}
			f.wantErr(err, client.ErrTimeout) // a busy machine
		}
	}
	store(0)
	f.deaf.Store(true)
	_, err := p.Produce(f.ctx, f.numbered(1))
	f.wantErr(err, client.ErrTimeout)
	f.deaf.Store(false)
	f.wantNumbers(f.read(f.consumer(client.ConsumerConfig{Start: client.AtOffset(store(2))}), 1), 2, 3)
}

func topicChanges(f *fixture) {
	p, c, admin := f.producer(client.ProducerConfig{}), f.consumer(client.ConsumerConfig{Start: client.Latest()}), kadm.NewClient(f.franz())
	_, err := admin.UpdatePartitions(f.ctx, 3, f.topic)
	f.check(err)
	f.pollUntil(c, func() bool { return len(c.Assignment()) == 3 })
	f.send(p, 0, 30)
	f.wantNumbers(f.read(c, 30), 0, 30)
	_, err = admin.DeleteTopic(f.ctx, f.topic)
	f.check(err)
	_, err = c.Poll(f.ctx)
	f.wantErr(err, client.ErrUnknownTopic)
	f.check(f.CreateTopic(f.ctx, f.topic, client.TopicConfig{}))
	f.send(p, 30, 40)
	f.wantNumbers(f.read(c, 10), 30, 40)
}

func groupResumes(f *fixture) {
	f.send(f.producer(client.ProducerConfig{}), 0, 90)
	var all []client.Record
	for range 3 {
		c := f.consumer(client.ConsumerConfig{Group: f.topic, MaxPollRecords: 1})
		all = append(all, f.read(c, 30)...)
		f.check(c.Commit(f.ctx))
		f.check(c.Close(f.ctx))
	}
	f.wantNumbers(all, 0, 90)
}

func stalledMember(f *fixture) {
	p := f.producer(client.ProducerConfig{})
	f.send(p, 0, 1)
	stalled := f.consumer(client.ConsumerConfig{Group: f.topic, MaxPollInterval: 500 * time.Millisecond})
	f.read(stalled, 1)
	other := f.consumer(client.ConsumerConfig{Group: f.topic})
	f.wantNumbers(f.read(other, 1), 0, 1)
	f.wantErr(stalled.Commit(f.ctx), client.ErrFenced)
	f.check(other.Commit(f.ctx))
	f.check(other.Close(f.ctx))
	f.send(p, 1, 2)
	f.wantNumbers(f.read(stalled, 1), 1, 2)
}

func shortPolls(f *fixture) {
	f.send(f.producer(client.ProducerConfig{}), 0, 1)
	c := f.consumer(client.ConsumerConfig{Group: f.topic})
	f.slow.Store(true)
	var records []client.Record
	for len(records) == 0 && f.ctx.Err() == nil {
		ctx, cancel := context.WithTimeout(f.ctx, time.Millisecond)
		records, _ = c.Poll(ctx)
		cancel()
	}
	f.wantNumbers(records, 0, 1)
}

func sharedGroup(f *fixture, protocol kgo.Opt) {
	p, c := f.producer(client.ProducerConfig{}), f.consumer(client.ConsumerConfig{Group: f.topic})
	f.send(p, 0, 100)
	f.read(c, 100)
	var assigned atomic.Int64
	other := f.franz(kgo.ConsumerGroup(f.topic), kgo.ConsumeTopics(f.topic), protocol,
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, added map[string][]int32) {
			assigned.Add(int64(len(added[f.topic])))
		}))
	f.pollUntil(c, func() bool { return assigned.Load() == 2 && len(c.Assignment()) == 2 })
	counts := map[int32]int{}
	for n := 100; n < 200; n++ {
		f.check(p.ProduceAsync(f.ctx, f.numbered(n), func(r client.Result, _ error) { counts[r.Partition]++ }))
	}
	f.check(p.Flush(f.ctx))
	all := f.read(c, counts[c.Assignment()[0].Partition]+counts[c.Assignment()[1].Partition])
	for len(all) < 100 {
		fetches := other.PollFetches(f.ctx)
		f.check(fetches.Err())
		for r := range fetches.RecordsAll() {
			all = append(all, client.Record{Partition: r.Partition, Offset: r.Offset, Key: r.Key})
		}
	}
	f.wantNumbers(all, 100, 200)
}

func largeRecords(f *fixture) {
	p := f.producer(client.ProducerConfig{BufferBytes: 4 << 20})
	for n := range 24 {
		r := f.numbered(n)
		r.Value = make([]byte, 1_000_000)
		f.check(p.ProduceAsync(f.ctx, r, nil))
	}
	f.wantNumbers(f.read(f.consumer(client.ConsumerConfig{PrefetchBytes: 32 << 20}), 24), 0, 24)
}

// The quick tier kills the only seed broker. The long tier kills each broker in turn, coordinator included.
func TestFailover(t *testing.T) {
	t.Parallel()
	cluster := ringlogtest.StartCluster(t, 3, "offsets.topic.num.partitions="+testenv.Volume("3", "50"))
	f := newFixture(t, "", client.Config{Brokers: []string{cluster.Nodes[0].Native}}, client.TopicConfig{Partitions: 6, ReplicationFactor: 3})
	p, c := f.producer(client.ProducerConfig{BatchBytes: 1000}), f.consumer(client.ConsumerConfig{Group: "g"})
	var all []client.Record
	sent, burst := 0, testenv.Volume(3000, 10_000)
	for round := range testenv.Volume(1, 9) {
		f.send(p, sent, sent+burst)
		all = append(all, f.read(c, 1)...)
		f.check(cluster.AwaitInSync(f.ctx))
		f.send(p, sent+burst, sent+2*burst)
		all = append(all, f.read(c, sent+burst+1-len(all))...)
		cluster.Nodes[round%3].Kill()
		f.send(p, sent+2*burst, sent+3*burst)
		sent += 3 * burst
		f.check(p.Flush(f.ctx))
		all = append(all, f.read(c, sent-len(all))...)
		f.check(c.Commit(f.ctx))
		f.check(cluster.Nodes[round%3].Start(f.ctx))
	}
	f.wantNumbers(all, 0, sent)
	ends, err := f.Offsets(f.ctx, f.topic, client.Latest())
	f.check(err)
	if committed, err := f.CommittedOffsets(f.ctx, "g", f.topic); !reflect.DeepEqual(committed, ends) {
		t.Errorf("committed %v (%v), want %v", committed, err, ends)
	}
}

func TestNoAllocationPerRecord(t *testing.T) {
	_, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	f := newFixture(t, "", client.Config{Brokers: []string{address}}, client.TopicConfig{Partitions: 1})
	p, c, r := f.producer(client.ProducerConfig{}), f.consumer(client.ConsumerConfig{}), f.numbered(1)
	r.Headers = []client.Header{{Key: r.Key}}
	const count = 10_000
	allocations := testing.AllocsPerRun(10, func() {
		for range count {
			f.check(p.ProduceAsync(f.ctx, r, nil))
		}
		for n := 0; n < count; {
			records, err := c.Poll(f.ctx)
			f.check(err)
			n += len(records)
		}
	})
	if allocations > count/10 { // pools warm up, and drop entries under the race detector
		t.Errorf("%v allocations for %d records", allocations, count)
	}
}
