package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/client"
)

// sendTo stores numbered records in one partition.
func (f *fixture) sendTo(to client.TopicPartition, from, until int) {
	p := f.producer(client.ProducerConfig{ManualPartition: true})
	for n := from; n < until; n++ {
		r := f.numbered(n)
		r.Topic, r.Partition = to.Topic, to.Partition
		f.check(p.ProduceAsync(f.ctx, r, nil))
	}
	f.check(p.Close(f.ctx))
}

func pauseAndResume(f *fixture) {
	first, second := client.TopicPartition{Topic: f.topic}, client.TopicPartition{Topic: f.topic, Partition: 1}
	c := f.consumer(client.ConsumerConfig{MaxPollRecords: 1})
	f.sendTo(first, 0, 50)
	f.wantNumbers(f.read(c, 10), 0, 10) // the rest has been prefetched, or is on its way
	f.wantErr(c.Pause(second, client.TopicPartition{Topic: "other"}), client.ErrNotAssigned)
	f.check(c.Pause(first))
	f.sendTo(second, 100, 120)
	f.wantNumbers(f.read(c, 20), 100, 120)
	if paused := c.Paused(); !slices.Equal(paused, []client.TopicPartition{first}) || c.Offsets()[first] != 10 {
		f.Fatalf("paused %v at %v", paused, c.Offsets())
	}
	f.check(c.Resume(first))
	f.wantNumbers(f.read(c, 5), 10, 15)
	f.check(errors.Join(c.Pause(first), c.Resume(first), c.Pause(first), c.Seek(f.ctx, first, client.AtOffset(30))))
	f.sendTo(second, 120, 121)
	f.wantNumbers(f.read(c, 1), 120, 121)
	f.check(c.Resume(first))
	f.wantNumbers(f.read(c, 20), 30, 50)
}

func pausedMember(f *fixture) {
	at := client.TopicPartition{Topic: f.topic}
	f.sendTo(at, 0, 10)
	c := f.consumer(client.ConsumerConfig{Group: f.topic, MaxPollRecords: 1})
	f.read(c, 4)
	f.check(c.Pause(at))
	f.check(f.tryPoll(c))
	f.check(c.Close(f.ctx))
	f.wantNumbers(f.read(f.consumer(client.ConsumerConfig{Group: f.topic}), 6), 4, 10)
}

// tryPoll polls briefly and drops the records.
func (f *fixture) tryPoll(c *client.Consumer) error {
	f.check(f.ctx.Err())
	ctx, cancel := context.WithTimeout(f.ctx, 50*time.Millisecond)
	defer cancel()
	if _, err := c.Poll(ctx); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}

func staticMember(f *fixture) {
	config, admin := client.ConsumerConfig{Group: f.topic, InstanceID: "a"}, kadm.NewClient(f.franz())
	epoch := func() int32 {
		groups, err := admin.DescribeConsumerGroups(f.ctx, f.topic)
		f.check(errors.Join(err, groups.Error()))
		return groups[f.topic].Epoch
	}
	static, other := f.consumer(config), f.consumer(client.ConsumerConfig{Group: f.topic})
	for len(static.Assignment()) != 1 || len(other.Assignment()) != 1 {
		f.check(errors.Join(f.tryPoll(static), f.tryPoll(other)))
	}
	owned, before := static.Assignment(), epoch()

	successor := f.consumer(config)
	_, err := successor.Poll(f.ctx)
	f.wantErr(err, client.ErrInstanceInUse)
	f.sendTo(owned[0], 0, 3)
	f.read(static, 3)
	f.check(static.Commit(f.ctx))
	f.check(static.Close(f.ctx))
	for len(successor.Assignment()) == 0 {
		if err := f.tryPoll(successor); err != nil {
			f.wantErr(err, client.ErrInstanceInUse)
		}
	}
	f.sendTo(owned[0], 3, 5)
	f.wantNumbers(f.read(successor, 2), 3, 5)
	if after := epoch(); after != before || !slices.Equal(successor.Assignment(), owned) {
		f.Errorf("group epoch went from %d to %d, partitions from %v to %v", before, after, owned, successor.Assignment())
	}
}

func pattern(f *fixture, group string) {
	create := func(format string, from, to int) string {
		name := fmt.Sprintf(format, f.topic)
		f.check(f.CreateTopic(f.ctx, name, client.TopicConfig{Partitions: 1}))
		f.sendTo(client.TopicPartition{Topic: name}, from, to)
		return name
	}
	for _, format := range []string{"x-%s-a", "%s-a-x", "__%s-a"} {
		create(format, 900, 901)
	}
	early := create("%s-a", 0, 5)
	c := f.consumer(client.ConsumerConfig{Group: group, TopicPattern: "_*" + f.topic + "-[a-z]"})
	f.wantNumbers(f.read(c, 5), 0, 5)

	// Another client creates it, so the consumer's client learns of it only through the pattern.
	admin, late := f.franz(), f.topic+"-b"
	_, err := kadm.NewClient(admin).CreateTopic(f.ctx, 1, 1, nil, late)
	f.check(err)
	f.pollUntil(c, func() bool { return len(c.Assignment()) == 2 })
	f.sendTo(client.TopicPartition{Topic: late}, 5, 10)
	f.wantNumbers(f.read(c, 5), 5, 10)

	_, err = kadm.NewClient(admin).DeleteTopic(f.ctx, early)
	f.check(err)
	f.pollUntil(c, func() bool { return slices.Equal(c.Assignment(), []client.TopicPartition{{Topic: late}}) })
}

func invalidSettings(f *fixture) {
	for _, config := range []client.ConsumerConfig{{TopicPattern: "("}, {TopicPattern: "a)(b"}, {Topics: []string{f.topic}, InstanceID: "a"}} {
		_, err := f.NewConsumer(f.ctx, config)
		f.wantErr(err, client.ErrInvalidRequest)
	}
	for _, config := range []client.ProducerConfig{{Acks: 3}, {Acks: client.AcksLeader, TransactionalID: "x"}} {
		_, err := f.NewProducer(f.ctx, config)
		f.wantErr(err, client.ErrInvalidRequest)
	}
}

func acksLeader(f *fixture) {
	p := f.producer(client.ProducerConfig{Acks: client.AcksLeader, BatchBytes: 300})
	for round := range 3 {
		f.lose.Store(1)
		f.send(p, 400*round, 400*round+400)
		f.check(p.Flush(f.ctx))
	}
	f.wantNumbers(f.read(f.consumer(client.ConsumerConfig{}), 1200), 0, 1200)
}

func acksNone(f *fixture) {
	p := f.producer(client.ProducerConfig{Acks: client.AcksNone, BatchBytes: 300})
	if result, err := p.Produce(f.ctx, f.numbered(0)); err != nil || result.Offset != -1 {
		f.Fatalf("got %v, %v", result, err)
	}
	f.held.Lock()
	_, err := p.Produce(f.ctx, f.numbered(1))
	f.held.Unlock()
	f.check(err)

	invalid := f.numbered(-1)
	invalid.Timestamp = time.Now().AddDate(50, 0, 0)
	_, err = p.Produce(f.ctx, invalid)
	for f.check(err); err == nil && f.ctx.Err() == nil; <-time.After(10 * time.Millisecond) {
		err = p.Flush(f.ctx)
	}
	f.wantErr(err, client.ErrInvalidRecord)

	f.send(p, 2, 3000)
	f.check(p.Close(f.ctx))
	f.wantNumbers(f.read(f.consumer(client.ConsumerConfig{}), 3000), 0, 3000)
}
