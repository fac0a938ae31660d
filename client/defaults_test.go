package client_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/client"
)

func (f *fixture) wantCommitted(group string, want ...int64) {
	f.Helper()
	got, err := f.CommittedOffsets(f.ctx, group, f.topic)
	f.check(err)
	if !slices.Equal(got, want) {
		f.Errorf("group %q has the offsets %v, want %v", group, got, want)
	}
}

// cancelOnWait is a context that calls cancel when somebody waits for it.
type cancelOnWait struct {
	context.Context
	cancel context.CancelFunc
}

func (c cancelOnWait) Done() <-chan struct{} {
	c.cancel()
	return c.Context.Done()
}

// In each case, the consumer has polled the records 0 to 2 one by one, and then does something else before it closes.
func closeCommitsConfirmed(f *fixture) {
	at := client.TopicPartition{Topic: f.topic}
	f.sendTo(at, 0, 3)
	ended, cancel := context.WithCancel(f.ctx)
	cancel()
	poll := func(ctx context.Context, c *client.Consumer) {
		_, err := c.Poll(ctx)
		f.wantErr(err, context.Canceled)
	}
	for _, test := range []struct {
		name   string
		config client.ConsumerConfig
		then   func(*client.Consumer)
		want   int64
	}{
		{name: "nothing", want: 2, then: func(*client.Consumer) {}},
		{name: "static", want: 2, config: client.ConsumerConfig{InstanceID: "a"}, then: func(*client.Consumer) {}},
		{name: "manual", want: -1, config: client.ConsumerConfig{ManualCommit: true}, then: func(*client.Consumer) {}},
		{name: "ended poll", want: 2, then: func(c *client.Consumer) { poll(ended, c) }},
		{name: "canceled poll", want: 3, then: func(c *client.Consumer) {
			ctx, cancel := context.WithCancel(f.ctx)
			poll(cancelOnWait{ctx, cancel}, c)
		}},
		{name: "commit", want: 3, then: func(c *client.Consumer) { f.check(c.Commit(f.ctx)) }},
		{name: "ended commit", want: 2, then: func(c *client.Consumer) { f.wantErr(c.Commit(ended), context.Canceled) }},
		{name: "commit offsets", want: 1, then: func(c *client.Consumer) {
			f.check(c.CommitOffsets(f.ctx, map[client.TopicPartition]int64{at: 1}))
		}},
		{name: "pause", want: 2, then: func(c *client.Consumer) { f.check(c.Pause(at)) }},
		{name: "seek back", want: 0, then: func(c *client.Consumer) { f.check(c.Seek(f.ctx, at, client.Earliest())) }},
		{name: "seek ahead", want: 2, then: func(c *client.Consumer) { f.check(c.Seek(f.ctx, at, client.Latest())) }},
	} {
		test.config.Group, test.config.MaxPollRecords = f.topic+" "+test.name, 1
		c := f.consumer(test.config)
		f.read(c, 3)
		test.then(c)
		f.check(c.Close(f.ctx))
		f.wantCommitted(test.config.Group, test.want)
	}
}

// filled is a record whose fields all follow from n. Some values are too large to share an allocation.
func (f *fixture) filled(n int) client.Record {
	r := f.numbered(n)
	r.Value = bytes.Repeat(r.Key, 1+n%7*400)
	r.Headers = []client.Header{{Key: r.Key, Value: r.Key}}
	return r
}

func (f *fixture) wantFilled(records []client.Record, first int) {
	f.Helper()
	for _, r := range records {
		spare := cap(r.Key) + cap(r.Value) + cap(r.Headers) - len(r.Key) - len(r.Value) - len(r.Headers)
		if spare != 0 {
			f.Fatalf("appending to a field of record %d would overwrite another", first)
		}
		want, header := f.filled(first), r.Headers[0]
		if !bytes.Equal(r.Key, want.Key) || !bytes.Equal(r.Value, want.Value) || !bytes.Equal(header.Key, want.Key) || !bytes.Equal(header.Value, want.Key) {
			f.Fatalf("record %d has changed", first)
		}
		first++
	}
}

// pollFilled produces and polls in rounds, with frames of mixed sizes, so that buffers return to the pool in between.
func (f *fixture) pollFilled(c *client.Consumer, use func([]client.Record)) {
	sent, received := 0, 0
	for _, codec := range []string{"none", "zstd", "none"} {
		p := f.producer(client.ProducerConfig{Compression: codec})
		for _, count := range []int{200, 1, 200, 50, 2} {
			for range count {
				f.check(p.ProduceAsync(f.ctx, f.filled(sent), nil))
				sent++
			}
			for received < sent {
				records, err := c.Poll(f.ctx)
				f.check(err)
				use(records)
				received += len(records)
			}
		}
	}
}

func keptRecords(f *fixture) {
	var polls [][]client.Record
	f.pollFilled(f.consumer(client.ConsumerConfig{MaxPollRecords: 30}), func(records []client.Record) { polls = append(polls, records) })
	f.wantFilled(slices.Concat(polls...), 0)
}

func reusedRecords(f *fixture) {
	next, slicesSeen := 0, map[*client.Record]bool{}
	f.pollFilled(f.consumer(client.ConsumerConfig{MaxPollRecords: 30, ReuseRecords: true}), func(records []client.Record) {
		f.wantFilled(records, next)
		next += len(records)
		slicesSeen[&records[0]] = true
	})
	if len(slicesSeen) > 6 { // it doubles until it holds 30
		f.Errorf("Poll returned %d different slices", len(slicesSeen))
	}
}

func isolation(f *fixture, address string) {
	p := f.producer(client.ProducerConfig{TransactionalID: f.topic})
	f.send(p, 0, 5)
	f.check(p.Flush(f.ctx))
	f.check(p.AbortTransaction(f.ctx))
	f.send(p, 5, 10)
	f.check(p.CommitTransaction(f.ctx))
	f.wantNumbers(f.read(f.consumer(client.ConsumerConfig{}), 5), 5, 10)

	config := client.Config{Brokers: []string{address}, ReadUncommitted: true}
	uncommitted, err := client.Dial(f.ctx, config)
	f.check(err)
	defer uncommitted.Close()
	c, err := uncommitted.NewConsumer(f.ctx, client.ConsumerConfig{Topics: []string{f.topic}})
	f.check(err)
	defer c.Close(f.ctx)
	f.wantNumbers(f.read(c, 10), 0, 10)

	config.ReadCommitted = true
	_, err = client.Dial(f.ctx, config)
	f.wantErr(err, client.ErrInvalidRequest)
}

func failedTransaction(f *fixture) {
	f.sendTo(client.TopicPartition{Topic: f.topic}, 0, 3)
	p := f.producer(client.ProducerConfig{TransactionalID: f.topic})
	c := f.consumer(client.ConsumerConfig{Group: f.topic, ManualCommit: true, MaxPollRecords: 1})
	f.read(c, 2)
	f.wantErr(p.ProduceAsync(f.ctx, client.Record{Topic: "missing"}, nil), client.ErrUnknownTopic)
	f.wantErr(p.CommitTransaction(f.ctx, c), client.ErrUnknownTopic)
	_, err := c.Poll(f.ctx)
	f.wantErr(err, client.ErrTransactionState)
	f.check(p.Close(f.ctx)) // aborts without naming the consumer
	f.wantNumbers(f.read(c, 1), 0, 1)
}

// The first transaction is aborted without the consumer, which goes on to the next record.
func abortWithoutConsumer(f *fixture) {
	f.sendTo(client.TopicPartition{Topic: f.topic}, 0, 2)
	p := f.producer(client.ProducerConfig{TransactionalID: f.topic})
	c := f.consumer(client.ConsumerConfig{Group: f.topic, ManualCommit: true, MaxPollRecords: 1})
	f.read(c, 1)
	f.check(p.AbortTransaction(f.ctx))
	f.read(c, 1)
	for range 2 { // a retry with the second record must not commit the first either
		f.wantErr(p.CommitTransaction(f.ctx, c), client.ErrTransactionState)
		f.check(p.AbortTransaction(f.ctx))
	}
	f.wantNumbers(f.read(c, 1), 0, 1)

	f.check(p.AbortTransaction(f.ctx)) // the application retries with the record that it holds
	f.check(p.CommitTransaction(f.ctx, c))
	f.wantNumbers(f.read(c, 1), 1, 2)

	f.check(p.AbortTransaction(f.ctx))
	ctx, cancel := context.WithCancel(f.ctx)
	_, err := c.Poll(cancelOnWait{ctx, cancel}) // finds no records
	f.wantErr(err, context.Canceled)
	f.wantErr(p.CommitTransaction(f.ctx, c), client.ErrTransactionState)
}

// A signal has ended the context of the deferred calls.
func closeAfterCancel(f *fixture) {
	ended, cancel := context.WithCancel(f.ctx)
	cancel()
	p := f.producer(client.ProducerConfig{})
	f.send(p, 0, 1000)
	f.check(p.Close(ended))
	c := f.consumer(client.ConsumerConfig{Group: f.topic, MaxPollRecords: 1})
	f.read(c, 1000)
	f.check(c.Close(ended))
	f.wantCommitted(f.topic, 999)
	groups, err := kadm.NewClient(f.franz()).ListGroups(f.ctx, "Empty")
	f.check(err)
	if _, empty := groups[f.topic]; !empty {
		f.Error("the consumer has not left its group")
	}
}

func outOfRangeWithLatest(f *fixture) {
	at, config := client.TopicPartition{Topic: f.topic}, client.ConsumerConfig{Group: f.topic, Start: client.Latest()}
	f.check(f.consumer(config).Close(f.ctx))
	f.sendTo(at, 0, 5)
	var before kadm.Offsets
	before.AddOffset(f.topic, 0, 2, -1)
	deleted, err := kadm.NewClient(f.franz()).DeleteRecords(f.ctx, before)
	f.check(errors.Join(err, deleted.Error()))
	c := f.consumer(config)
	_, err = c.Poll(f.ctx)
	f.wantErr(err, client.ErrOffsetOutOfRange)
	f.wantNumbers(f.read(c, 3), 2, 5)

	f.check(c.Seek(f.ctx, at, client.AtOffset(5000)))
	_, err = c.Poll(f.ctx)
	f.wantErr(err, client.ErrOffsetOutOfRange)
	f.pollUntil(c, func() bool { return c.Offsets()[at] == 5 })
}

// grow adds a last partition to the topic, and stores one record there.
func (f *fixture) grow(partitions int32, record int) {
	_, err := kadm.NewClient(f.franz()).UpdatePartitions(f.ctx, int(partitions), f.topic)
	f.check(err)
	for seen := 0; seen < int(partitions); <-time.After(10 * time.Millisecond) {
		info, err := f.DescribeTopic(f.ctx, f.topic)
		f.check(errors.Join(err, f.ctx.Err()))
		seen = info.Partitions
	}
	f.sendTo(client.TopicPartition{Topic: f.topic, Partition: partitions - 1}, record, record+1)
}

func startIsCommitted(f *fixture) {
	first, second := client.TopicPartition{Topic: f.topic}, client.TopicPartition{Topic: f.topic, Partition: 1}
	f.sendTo(first, 900, 903)
	byTime := client.ConsumerConfig{Group: f.topic + "-time", Start: client.AtTime(time.Now().Add(time.Hour))}
	f.check(f.consumer(byTime).Close(f.ctx))
	f.wantCommitted(byTime.Group, 3, 0)

	config := client.ConsumerConfig{Group: f.topic, Start: client.Latest(), ManualCommit: true}
	f.check(f.consumer(config).Close(f.ctx))
	f.sendTo(first, 0, 1)
	f.sendTo(second, 1, 2)
	f.grow(3, 2) // between two runs
	c := f.consumer(config)
	f.wantNumbers(f.read(c, 3), 0, 3)
	f.grow(4, 3) // during a run
	f.wantNumbers(f.read(c, 1), 3, 4)
}

// A transaction has sent offsets and stays open, as after a crash. That must not delay the next consumer.
func startWithPendingOffsets(f *fixture) {
	f.sendTo(client.TopicPartition{Topic: f.topic}, 0, 1)
	config := client.ConsumerConfig{Group: f.topic, ManualCommit: true}
	p := f.producer(client.ProducerConfig{TransactionalID: f.topic, TransactionTimeout: 10 * time.Minute})
	c, closed := f.consumer(config), f.consumer(client.ConsumerConfig{Group: f.topic + "-closed", ManualCommit: true})
	f.read(c, 1)
	f.read(closed, 1)
	f.check(closed.Close(f.ctx))
	f.send(p, 1, 2)
	f.wantErr(p.CommitTransaction(f.ctx, c, closed), client.ErrClosed)
	f.check(c.Close(f.ctx))

	config.Start, config.Topics = client.Latest(), []string{f.topic}
	ctx, cancel := context.WithTimeout(f.ctx, time.Minute)
	defer cancel()
	next, err := f.NewConsumer(ctx, config)
	f.check(errors.Join(err, ctx.Err()))
	f.check(next.Close(f.ctx))
}

// The group has a member, so the second one can commit only after it has joined. It leaves the other's partition alone.
func startWithMembers(f *fixture) {
	f.sendTo(client.TopicPartition{Topic: f.topic}, 900, 903)
	f.sendTo(client.TopicPartition{Topic: f.topic, Partition: 1}, 900, 902)
	other := f.consumer(client.ConsumerConfig{Group: f.topic, ManualCommit: true})
	f.read(other, 5)
	c := f.consumer(client.ConsumerConfig{Group: f.topic, Start: client.Latest(), ManualCommit: true})
	for len(c.Offsets()) == 0 {
		f.check(errors.Join(f.tryPoll(other), f.tryPoll(c)))
	}
	want, own := []int64{3, 2}, c.Assignment()[0].Partition
	want[1-own] = -1
	f.wantCommitted(f.topic, want...)
}

func startWithPattern(f *fixture) {
	create := func(suffix string, record int) {
		f.check(f.CreateTopic(f.ctx, f.topic+suffix, client.TopicConfig{Partitions: 1}))
		f.sendTo(client.TopicPartition{Topic: f.topic + suffix}, record, record+1)
	}
	config := client.ConsumerConfig{Group: f.topic, TopicPattern: f.topic + "-.", Start: client.Latest()}
	c := f.consumer(config)
	create("-a", 0) // during a run
	f.wantNumbers(f.read(c, 1), 0, 1)
	f.check(errors.Join(c.Commit(f.ctx), c.Close(f.ctx)))
	create("-b", 1) // between two runs
	f.wantNumbers(f.read(f.consumer(config), 1), 1, 2)
}
