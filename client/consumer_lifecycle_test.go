package client_test

import (
	"context"
	"errors"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/client"
	"ringlog/test/kit/ringlogtest"
)

func TestConsumerLifecycle(t *testing.T) {
	t.Parallel()
	broker, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	for name, run := range map[string]func(*fixture){
		"seek when assigned": seeksWhenAssigned, "pause when assigned": pausesWhenAssigned, "panic when assigned": panicsWhenAssigned,
		"hang when assigned": hangsWhenAssigned, "panic when lost": panicsWhenLost, "hang in close": hangsInClose,
		"commit during poll": commitsDuringPoll, "commit order": commitsKeepOrder, "commit after loss": commitsAfterLoss,
		"close during poll": closesDuringPoll, "close with the client": closesWithClient,
		"deleted group": startSurvivesDeletedGroup, "recreated topic": followsRecreatedTopic, "out of range": restartsAtOffsetOutOfRange,
		"start past the end":            rejectsStartPastEnd,
		"worker closes with the client": workerClosesWithClient, "handler hangs": handlerHangs, "worker callbacks panic": workerCallbacksPanic,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, broker.Address, quietConfig(address), client.TopicConfig{Partitions: 1})
			f.sendTo(f.first(), 0, 5)
			run(f)
		})
	}
}

func (f *fixture) first() client.TopicPartition { return client.TopicPartition{Topic: f.topic} }

func (f *fixture) commitAt(ctx context.Context, c *client.Consumer, offset int64) error {
	return c.CommitOffsets(ctx, map[client.TopicPartition]int64{f.first(): offset})
}

func (f *fixture) wantPollErr(c *client.Consumer, want error) {
	f.Helper()
	_, err := c.Poll(f.ctx)
	f.wantErr(err, want)
}

func (f *fixture) wantPanic(err error) {
	f.Helper()
	if err == nil || !strings.Contains(err.Error(), "panic: a bug") {
		f.Fatalf("got error %v, want the panic", err)
	}
}

func seeksWhenAssigned(f *fixture) {
	c := f.consumer(client.ConsumerConfig{Group: f.topic,
		OnAssigned: func(ctx context.Context, c *client.Consumer, partitions []client.TopicPartition) {
			f.check(c.Seek(ctx, partitions[0], client.AtOffset(3)))
		}})
	f.wantNumbers(f.read(c, 2), 3, 5)
}

func pausesWhenAssigned(f *fixture) {
	c := f.consumer(client.ConsumerConfig{Group: f.topic,
		OnAssigned: func(_ context.Context, c *client.Consumer, partitions []client.TopicPartition) {
			f.check(c.Pause(partitions...))
		}})
	f.pollUntil(c, func() bool { return len(c.Offsets()) == 1 })
	f.check(c.Resume(f.first()))
	f.wantNumbers(f.read(c, 5), 0, 5)
}

func panicsWhenAssigned(f *fixture) {
	calls := 0
	c := f.consumer(client.ConsumerConfig{Group: f.topic,
		OnAssigned: func(ctx context.Context, c *client.Consumer, partitions []client.TopicPartition) {
			if calls++; calls == 1 {
				panic("a bug")
			}
			f.check(c.Seek(ctx, partitions[0], client.AtOffset(3)))
		}})
	_, err := c.Poll(f.ctx)
	f.wantPanic(err)
	f.wantNumbers(f.read(c, 2), 3, 5)
}

func hangsWhenAssigned(f *fixture) {
	hang := make(chan struct{})
	c := f.consumer(client.ConsumerConfig{Group: f.topic, MaxPollInterval: time.Second,
		OnAssigned: func(context.Context, *client.Consumer, []client.TopicPartition) { <-hang }})
	f.wantPollErr(c, client.ErrTimeout)
	f.wantPollErr(c, client.ErrTimeout)
	other := f.consumer(client.ConsumerConfig{Group: f.topic, ManualCommit: true})
	f.wantNumbers(f.read(other, 5), 0, 5) // the member has left
	f.check(other.Close(f.ctx))
	close(hang)
	f.wantNumbers(f.read(c, 5), 0, 5)
}

func (f *fixture) awaitLoss() {
	for tick := time.Tick(10 * time.Millisecond); f.Stats().MembershipsLost == 0; <-tick {
		f.check(f.ctx.Err())
	}
}

func panicsWhenLost(f *fixture) {
	c := f.consumer(client.ConsumerConfig{Group: f.topic, MaxPollInterval: time.Second,
		OnLost: func(context.Context, *client.Consumer, []client.TopicPartition) { panic("a bug") }})
	f.read(c, 5)
	f.awaitLoss()
	_, err := c.Poll(f.ctx)
	f.wantPanic(err)
	f.wantNumbers(f.read(c, 5), 0, 5)
}

func hangsInClose(f *fixture) {
	c := f.consumer(client.ConsumerConfig{Group: f.topic, ManualCommit: true,
		OnRevoked: func(context.Context, *client.Consumer, []client.TopicPartition) { <-f.ctx.Done() }})
	f.read(c, 5)
	ctx, cancel := context.WithTimeout(f.ctx, 50*time.Millisecond)
	defer cancel()
	f.wantErr(c.Close(ctx), context.DeadlineExceeded)
	f.wantErr(c.Commit(f.ctx), client.ErrClosed)
}

// blockedPoll starts a Poll and returns when it has begun.
func (f *fixture) blockedPoll(c *client.Consumer) <-chan error {
	done := make(chan error, 1)
	ctx, waits := context.WithCancel(f.ctx)
	go func() {
		_, err := c.Poll(cancelOnWait{f.ctx, waits})
		done <- err
	}()
	<-ctx.Done()
	return done
}

func commitsDuringPoll(f *fixture) {
	c := f.consumer(client.ConsumerConfig{Group: f.topic, ManualCommit: true})
	f.read(c, 5)
	polled := f.blockedPoll(c)
	f.wantPollErr(c, client.ErrInvalidRequest)
	var committers sync.WaitGroup
	for offset := range int64(4) {
		committers.Go(func() {
			if err := f.commitAt(f.ctx, c, offset); err != nil || len(c.Assignment()) != 1 {
				f.Error(err, c.Assignment())
			}
		})
	}
	committers.Wait()
	f.check(f.commitAt(f.ctx, c, 4))
	f.wantCommitted(f.topic, 4)
	f.sendTo(f.first(), 5, 6)
	f.check(<-polled)
}

// A commit is not sent before the response to an abandoned one, which the broker could serve later.
func commitsKeepOrder(f *fixture) {
	c := f.consumer(client.ConsumerConfig{Group: f.topic, ManualCommit: true})
	f.read(c, 5)
	admin := kadm.NewClient(f.franz())
	f.held.Lock()
	for offset := range int64(2) {
		ctx, cancel := context.WithTimeout(f.ctx, 200*time.Millisecond)
		f.wantErr(f.commitAt(ctx, c, offset+1), context.DeadlineExceeded)
		cancel()
	}
	offsets, err := admin.FetchOffsets(f.ctx, f.topic)
	f.held.Unlock()
	f.check(err)
	if offset, _ := offsets.Lookup(f.topic, 0); offset.At == 2 {
		f.Error("the second commit did not wait")
	}
	f.check(f.commitAt(f.ctx, c, 3))
	f.wantCommitted(f.topic, 3)
}

func commitsAfterLoss(f *fixture) {
	ctx, lost := context.WithCancel(f.ctx)
	defer lost()
	c := f.consumer(client.ConsumerConfig{Group: f.topic, ManualCommit: true, MaxPollInterval: time.Second,
		OnLost: func(ctx context.Context, c *client.Consumer, _ []client.TopicPartition) {
			f.wantErr(f.commitAt(ctx, c, 5), client.ErrFenced)
			lost()
		}})
	f.read(c, 5)
	f.awaitLoss()
	_, err := c.Poll(ctx)
	f.wantErr(err, context.Canceled)
	f.wantErr(f.commitAt(f.ctx, c, 5), client.ErrNotAssigned)
	f.wantCommitted(f.topic, -1)
	f.wantNumbers(f.read(c, 5), 0, 5)
}

func closesDuringPoll(f *fixture) {
	c := f.consumer(client.ConsumerConfig{Group: f.topic})
	f.read(c, 5)
	polled, closed := f.blockedPoll(c), make(chan error)
	go func() { closed <- c.Close(f.ctx) }()
	f.check(c.Close(f.ctx))
	f.wantCommitted(f.topic, 5)
	f.check(<-closed)
	f.wantErr(<-polled, client.ErrClosed)
	f.wantPollErr(c, client.ErrClosed)
}

func closesWithClient(f *fixture) {
	c := f.consumer(client.ConsumerConfig{Group: f.topic, MaxPollRecords: 1})
	f.read(c, 3)
	f.Close()
	f.wantPollErr(c, client.ErrClosed)
	_, err := f.NewConsumer(f.ctx, client.ConsumerConfig{Topics: []string{f.topic}, Group: f.topic})
	f.wantErr(err, client.ErrClosed)
	admin := kadm.NewClient(f.franz())
	offsets, err := admin.FetchOffsets(f.ctx, f.topic)
	f.check(err)
	groups, err := admin.ListGroups(f.ctx, "Empty")
	f.check(err)
	_, empty := groups[f.topic]
	if offset, _ := offsets.Lookup(f.topic, 0); offset.At != 2 || !empty {
		f.Errorf("committed offset %d, left the group: %v", offset.At, empty)
	}
}

// Resolving Latest() again would skip the records that were written meanwhile.
func startSurvivesDeletedGroup(f *fixture) {
	c := f.consumer(client.ConsumerConfig{Group: f.topic, Start: client.Latest(), MaxPollInterval: time.Second})
	f.sendTo(f.first(), 5, 6)
	f.read(c, 1)
	f.check(c.Commit(f.ctx))
	f.awaitLoss()
	admin := kadm.NewClient(f.franz())
	for tick := time.Tick(10 * time.Millisecond); ; <-tick {
		if _, err := admin.DeleteGroup(f.ctx, f.topic); err == nil {
			break
		}
		f.check(f.ctx.Err())
	}
	f.sendTo(f.first(), 6, 8)
	ctx, cancel := context.WithTimeout(f.ctx, 30*time.Second)
	defer cancel()
	records, err := c.Poll(ctx)
	f.check(err)
	f.wantNumbers(records[:1], 6, 7)
}

func followsRecreatedTopic(f *fixture) {
	plain := f.consumer(client.ConsumerConfig{Group: f.topic})
	seeking := f.consumer(client.ConsumerConfig{Group: f.topic + "-seeking", OnAssigned: func(context.Context, *client.Consumer, []client.TopicPartition) {}})
	for _, c := range []*client.Consumer{plain, seeking} {
		f.read(c, 5)
		f.check(c.Commit(f.ctx))
	}
	_, err := kadm.NewClient(f.franz()).DeleteTopic(f.ctx, f.topic)
	f.check(err)
	f.pollUntil(plain, func() bool { return len(plain.Assignment()) == 0 })
	f.check(f.CreateTopic(f.ctx, f.topic, client.TopicConfig{Partitions: 1}))
	f.pollUntil(plain, func() bool { return len(plain.Offsets()) == 1 })
	f.wantErr(f.commitAt(f.ctx, plain, 5), client.ErrNotAssigned)
	f.sendTo(f.first(), 10, 20)
	f.wantNumbers(f.read(plain, 10), 10, 20)
	f.check(plain.Seek(f.ctx, f.first(), client.Earliest()))
	f.check(f.commitAt(f.ctx, plain, 10))
	f.wantCommitted(f.topic, 10)
	f.wantErr(f.commitAt(f.ctx, seeking, 4), client.ErrUnknownTopic) // it has not polled since the deletion
	f.check(seeking.Commit(f.ctx))
	f.wantCommitted(f.topic+"-seeking", -1)
	f.wantPollErr(seeking, client.ErrUnknownTopic)
	f.wantNumbers(f.read(seeking, 10), 10, 20)
	f.sendTo(f.first(), 20, 22)
	f.wantErr(f.commitAt(f.ctx, plain, 11), client.ErrNotAssigned)
}

func restartsAtOffsetOutOfRange(f *fixture) {
	config := client.ConsumerConfig{Group: f.topic, MaxPollRecords: 1}
	c := f.consumer(config)
	f.read(c, 2)
	f.check(c.Close(f.ctx))
	var before kadm.Offsets
	before.AddOffset(f.topic, 0, 3, -1)
	deleted, err := kadm.NewClient(f.franz()).DeleteRecords(f.ctx, before)
	f.check(errors.Join(err, deleted.Error()))

	c = f.consumer(config)
	f.wantPollErr(c, client.ErrOffsetOutOfRange)
	f.check(c.Close(f.ctx))
	f.wantCommitted(f.topic, 1)

	c = f.consumer(config)
	_, err = c.Poll(f.ctx)
	if p, ok := errors.AsType[*client.PartitionError](err); !ok || p.TopicPartition != f.first() || !errors.Is(err, client.ErrOffsetOutOfRange) {
		f.Fatalf("got error %v", err)
	}
	f.wantNumbers(f.read(c, 1), 3, 4)
	f.check(c.Close(f.ctx))
	f.wantCommitted(f.topic, 3)

	config.Group, config.Start = f.topic+"-accepting", client.AtOffset(0)
	c = f.consumer(config)
	f.wantPollErr(c, client.ErrOffsetOutOfRange)
	if offset := c.Offsets()[f.first()]; offset != 3 {
		f.Errorf("the consumer continues at offset %d, want 3", offset)
	}
	f.check(c.Commit(f.ctx))
	f.wantCommitted(config.Group, 3)
}

func rejectsStartPastEnd(f *fixture) {
	for _, config := range []client.ConsumerConfig{
		{Start: client.AtOffset(6)},
		{Partitions: map[client.TopicPartition]client.Position{f.first(): client.AtOffset(6)}},
	} {
		config.Topics, config.Group = []string{f.topic}, f.topic
		_, err := f.NewConsumer(f.ctx, config)
		f.wantErr(err, client.ErrOffsetOutOfRange)
		f.wantCommitted(f.topic, -1)
	}
	for _, start := range []int64{5, 6} { // the second does not apply, because the group has an offset
		f.check(f.consumer(client.ConsumerConfig{Group: f.topic, Start: client.AtOffset(start)}).Close(f.ctx))
		f.wantCommitted(f.topic, 5)
	}
}

func (f *fixture) work(ctx context.Context, config client.WorkerConfig, handler client.Handler) <-chan error {
	config.Group, config.Topics = f.topic+"-queue", []string{f.topic}
	done := make(chan error, 1)
	go func() { done <- f.Work(ctx, config, handler) }()
	return done
}

func workerClosesWithClient(f *fixture) {
	began := make(chan struct{}, 5)
	done := f.work(f.ctx, client.WorkerConfig{OnError: func(err error) { f.Error(err) }}, func(ctx context.Context, _ client.Job) error {
		began <- struct{}{}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			f.Error("the job was interrupted")
		}
		return nil
	})
	<-began
	f.Close()
	f.wantErr(<-done, client.ErrClosed)
}

func handlerHangs(f *fixture) {
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	f.wantErr(<-f.work(ctx, client.WorkerConfig{StopTimeout: time.Millisecond, Prefetch: 2}, func(context.Context, client.Job) error {
		stop()
		<-f.ctx.Done()
		return nil
	}), client.ErrTimeout)
	f.workOff(client.WorkerConfig{}, 5, func(client.Job) {})
}

// workOff runs a worker until count different jobs have succeeded.
func (f *fixture) workOff(config client.WorkerConfig, count int, handle func(client.Job)) {
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	seen := map[string]bool{}
	f.check(<-f.work(ctx, config, func(_ context.Context, job client.Job) error {
		handle(job)
		if seen[string(job.Key)] = true; len(seen) == count {
			stop()
		}
		return nil
	}))
	f.check(f.ctx.Err())
}

func workerCallbacksPanic(f *fixture) {
	f.workOff(client.WorkerConfig{OnError: func(error) { panic("a bug") }}, 5, func(job client.Job) {
		if job.Offset == 0 && job.Attempt == 1 {
			runtime.Goexit()
		}
	})
	f.sendTo(f.first(), 5, 6)
	f.wantPanic(<-f.work(f.ctx, client.WorkerConfig{Flush: func() error { panic("a bug") }}, func(context.Context, client.Job) error { return nil }))
}

func TestBrokerComesBackEmpty(t *testing.T) {
	t.Parallel()
	broker, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	f := newFixture(t, broker.Address, quietConfig(address), client.TopicConfig{Partitions: 1})
	f.sendTo(f.first(), 0, 5)
	direct := f.consumer(client.ConsumerConfig{})
	automatic := f.consumer(client.ConsumerConfig{Group: "automatic"})
	static := f.consumer(client.ConsumerConfig{Group: "static", InstanceID: "a", ManualCommit: true})
	for _, c := range []*client.Consumer{direct, automatic, static} {
		f.read(c, 5)
	}
	f.check(static.Commit(f.ctx))
	f.workOff(client.WorkerConfig{}, 5+10, func(job client.Job) {
		if string(job.Key) != "4" {
			return
		}
		broker.Kill()
		f.check(os.RemoveAll(broker.DataDirectory))
		broker.Restart()
		other := newFixture(t, broker.Address, quietConfig(address), client.TopicConfig{Partitions: 1})
		f.check(other.CreateTopic(f.ctx, f.topic, client.TopicConfig{Partitions: 1}))
		other.sendTo(f.first(), 10, 20)
	})
	if err := static.Commit(f.ctx); err != nil {
		f.wantErr(err, client.ErrFenced)
	}
	f.wantPollErr(direct, client.ErrUnknownTopic)
	for _, c := range []*client.Consumer{direct, automatic, static} {
		f.wantNumbers(f.read(c, 10), 10, 20)
	}
	f.check(static.Commit(f.ctx))
	f.wantCommitted("static", 10)
}
