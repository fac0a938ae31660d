package client_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"ringlog/client"
	"ringlog/test/kit/ringlogtest"
)

func TestCallbacksAndLag(t *testing.T) {
	t.Parallel()
	broker, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	for _, test := range []struct {
		name       string
		partitions int32
		run        func(*fixture)
	}{{"rebalance", 2, commitsWhenRevoked}, {"close", 1, revokesInClose}, {"close with a transaction", 1, revokesWithTransaction}, {"lost", 1, announcesLoss}, {"lag", 1, reportsLag},
		{"commits during a rebalance", 2, commitsDuringRebalance}} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			test.run(newFixture(t, broker.Address, client.Config{Brokers: []string{address}}, client.TopicConfig{Partitions: test.partitions}))
		})
	}
}

func commitsWhenRevoked(f *fixture) {
	p := f.producer(client.ProducerConfig{})
	f.send(p, 0, 100)
	var revoked []client.TopicPartition
	var polling context.Context
	first := f.consumer(client.ConsumerConfig{Group: f.topic, ManualCommit: true,
		OnRevoked: func(ctx context.Context, c *client.Consumer, partitions []client.TopicPartition) {
			<-polling.Done() // the work outlasts the deadline of Poll
			revoked = append(revoked, partitions...)
			f.check(c.Commit(ctx))
			_, err := c.Poll(ctx)
			f.wantErr(err, client.ErrInvalidRequest)
			f.wantErr(c.Close(ctx), client.ErrInvalidRequest)
		}})
	f.read(first, 100)
	second := f.consumer(client.ConsumerConfig{Group: f.topic})
	for len(first.Assignment()) == 2 {
		f.check(f.ctx.Err())
		ctx, cancel := context.WithTimeout(f.ctx, 100*time.Millisecond)
		polling = ctx
		_, err := first.Poll(ctx)
		cancel()
		f.wantErr(err, context.DeadlineExceeded)
	}
	f.pollUntil(second, func() bool { return len(second.Offsets()) == 1 }) // fails at a repeated record
	if !slices.Equal(revoked, second.Assignment()) {
		f.Fatalf("revoked %v, but %v moved", revoked, second.Assignment())
	}
	ends, err := f.Offsets(f.ctx, f.topic, client.Latest())
	f.check(err)
	f.wantCommitted(f.topic, ends...)
}

// A goroutine keeps committing offset 1 or 2 for each partition, and must not overwrite the offset of the next owner.
func commitsDuringRebalance(f *fixture) {
	first := f.consumer(client.ConsumerConfig{Group: f.topic, ManualCommit: true})
	f.pollUntil(first, func() bool { return len(first.Offsets()) == 2 })
	for _, p := range first.Assignment() {
		f.check(first.Pause(p))
		f.sendTo(p, 0, 2)
	}
	var committers sync.WaitGroup
	defer committers.Wait()
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	for _, p := range first.Assignment() {
		committers.Go(func() {
			for n, tick := int64(0), time.Tick(time.Millisecond); ctx.Err() == nil; n++ {
				<-tick
				err := first.CommitOffsets(ctx, map[client.TopicPartition]int64{p: 1 + n%2})
				if err != nil && ctx.Err() == nil && !errors.Is(err, client.ErrNotAssigned) {
					f.Error(err)
				}
			}
		})
	}
	second := f.consumer(client.ConsumerConfig{Group: f.topic, ManualCommit: true,
		OnAssigned: func(_ context.Context, c *client.Consumer, partitions []client.TopicPartition) {
			f.check(c.Pause(partitions...))
		}})
	for len(second.Assignment()) == 0 {
		f.check(errors.Join(f.tryPoll(first), f.tryPoll(second)))
	}
	moved := second.Assignment()[0]
	f.check(second.CommitOffsets(f.ctx, map[client.TopicPartition]int64{moved: 0}))
	f.wantErr(first.CommitOffsets(f.ctx, map[client.TopicPartition]int64{moved: 3}), client.ErrNotAssigned)
	if offsets, err := f.CommittedOffsets(f.ctx, f.topic, f.topic); err != nil || offsets[moved.Partition] != 0 {
		f.Errorf("offsets are %v (%v)", offsets, err)
	}
}

// revokesInClose stands for a deferred Close after the second record has failed.
func revokesInClose(f *fixture) {
	f.send(f.producer(client.ProducerConfig{}), 0, 2)
	calls := 0
	c := f.consumer(client.ConsumerConfig{Group: f.topic, ManualCommit: true, MaxPollRecords: 1,
		OnRevoked: func(ctx context.Context, c *client.Consumer, _ []client.TopicPartition) {
			calls++
			f.check(c.Commit(ctx))
		}})
	f.read(c, 2)
	f.check(errors.Join(c.Close(f.ctx), c.Close(f.ctx)))
	f.wantCommitted(f.topic, 1)
	if calls != 1 {
		f.Errorf("%d calls", calls)
	}
}

func revokesWithTransaction(f *fixture) {
	f.send(f.producer(client.ProducerConfig{}), 0, 2)
	p := f.producer(client.ProducerConfig{TransactionalID: f.topic})
	config := client.ConsumerConfig{Group: f.topic, ManualCommit: true, MaxPollRecords: 1}
	config.OnRevoked = func(ctx context.Context, c *client.Consumer, _ []client.TopicPartition) { f.check(c.Commit(ctx)) }
	c := f.consumer(config)
	f.read(c, 1)
	f.check(p.CommitTransaction(f.ctx, c))
	f.check(c.Close(f.ctx))
	f.wantCommitted(f.topic, 1)

	config.OnRevoked = func(ctx context.Context, c *client.Consumer, _ []client.TopicPartition) {
		f.wantErr(p.CommitTransaction(ctx, c), client.ErrFenced)
	}
	c = f.consumer(config)
	f.read(c, 1)
	f.send(p, 2, 3)
	f.check(c.Close(f.ctx))
}

func announcesLoss(f *fixture) {
	f.send(f.producer(client.ProducerConfig{}), 0, 1)
	var lost []client.TopicPartition
	stalled := f.consumer(client.ConsumerConfig{Group: f.topic, MaxPollInterval: 500 * time.Millisecond,
		OnLost: func(_ context.Context, _ *client.Consumer, partitions []client.TopicPartition) { lost = partitions }})
	f.read(stalled, 1)
	other := f.consumer(client.ConsumerConfig{Group: f.topic})
	f.read(other, 1)
	f.check(other.Commit(f.ctx))
	f.pollUntil(stalled, func() bool { return len(lost) == 1 })
}

func reportsLag(f *fixture) {
	p := f.producer(client.ProducerConfig{})
	c := f.consumer(client.ConsumerConfig{MaxPollRecords: 3})
	partition := client.TopicPartition{Topic: f.topic}
	wantLag := func(want int64) {
		f.Helper()
		if lag, err := c.Lag(f.ctx); err != nil || len(lag) != 1 || lag[partition] != want {
			f.Fatalf("lag is %v (%v), want %d", lag, err, want)
		}
	}
	f.send(p, 0, 10)
	f.check(p.Flush(f.ctx))
	wantLag(10)
	var exporter sync.WaitGroup
	exporter.Go(func() { _, _ = c.Lag(f.ctx) }) // for the race detector
	for read := 0; read < 10; {
		read += len(f.read(c, 1))
		wantLag(int64(10 - read))
	}
	exporter.Wait()
	f.check(c.Pause(partition))
	f.send(p, 10, 15)
	f.check(p.Flush(f.ctx))
	wantLag(5)
	f.check(c.Seek(f.ctx, partition, client.AtOffset(2)))
	wantLag(13)
}
