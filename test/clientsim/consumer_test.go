package clientsim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"ringlog/client"
	"ringlog/internal/base/pacing"
)

// receiver is a consumer, and what it has returned.
type receiver struct {
	*actor
	name     string
	created  time.Time
	consumer *client.Consumer
	config   client.ConsumerConfig
	// pollTimeout is the deadline of each Poll, or 0.
	pollTimeout time.Duration
	// callbacks counts their beginnings and their ends.
	callbacks *atomic.Int64
}

// delivery is a record that a consumer or a worker has received.
type delivery struct {
	*send
	client.TopicPartition
	offset int64
}

func (a *actor) consumerConfig(topics ...string) client.ConsumerConfig {
	r := a.dice
	config := client.ConsumerConfig{
		Topics: topics, ReuseRecords: r.chance(30), MaxPollRecords: pick(r, 0, 0, 1, 5), PrefetchBytes: pick(r, 0, 0, 1000),
		Rack: pick(r, "", "", "rack-2"),
	}
	if len(topics) > 1 {
		config.MaxPollRecords *= 20
	}
	return config
}

// newReceiver tries until it succeeds. It returns nil if the actor has to stop.
func (a *actor) newReceiver(config client.ConsumerConfig) *receiver {
	c := &receiver{actor: a, name: a.nextName(), created: time.Now(), config: config, callbacks: new(atomic.Int64)}
	c.pollTimeout = pick(a.dice, 100*time.Millisecond, time.Second, 5*time.Second, 5*time.Second)
	for ; a.active(); pacing.Sleep(a.ctx, time.Second) {
		err := a.call("NewConsumer", 4*a.config.RetryTimeout, func(ctx context.Context) (err error) {
			c.consumer, err = a.client.NewConsumer(ctx, config)
			return err
		})
		if err == nil {
			a.world.logf("%s is a consumer of %v%s in group %q as %q, manual commit %v, poll timeout %v, rack %q", c.name, config.Topics, config.TopicPattern,
				config.Group, config.InstanceID, config.ManualCommit, c.pollTimeout, config.Rack)
			return c
		}
	}
	return nil
}

func (c *receiver) poll() ([]delivery, error) {
	var records []client.Record
	b := bounds{limit: never, deadline: c.pollTimeout, afterDeadline: time.Second, afterCancel: time.Second}
	callbacks, began := c.callbacks.Load(), time.Now()
	withoutCallback := func() bool { return callbacks%2 == 0 && callbacks == c.callbacks.Load() }
	b.extra = func() time.Duration { // a callback ignores the deadline, and gets some time after a cancellation
		if withoutCallback() {
			return 0
		}
		return c.config.MaxPollInterval + closeGrace
	}
	err := c.callWithin("Poll", b, func(ctx context.Context) (err error) {
		records, err = c.consumer.Poll(ctx)
		return err
	})
	if (err == nil) == (len(records) == 0) || c.config.MaxPollRecords > 0 && len(records) > c.config.MaxPollRecords {
		c.world.failf("wrong result", "Poll of %s returned %d records and the error %v", c.name, len(records), err)
	}
	if errors.Is(err, client.ErrInvalidRequest) {
		c.world.failf("wrong error", "Poll of %s was called correctly, and returned %v", c.name, err)
	}
	if withoutCallback() && (err == nil || errors.Is(err, context.DeadlineExceeded)) {
		c.checkSession(began)
	}
	return c.world.ledger.receive(c.name, records...), err
}

// checkSession follows a Poll, which must give up the partitions if the coordinator may have given them to another member.
func (c *receiver) checkSession(began time.Time) {
	const sessionTimeout = 45 * time.Second
	last := c.manners.heartbeat.Load()
	if c.config.Group == "" || last == nil || began.Sub(*last) <= sessionTimeout+slack {
		return
	}
	if kept := c.consumer.Assignment(); len(kept) > 0 {
		c.world.failf("two owners", "%s still has %v, %v after its last heartbeat", c.name, kept, began.Sub(*last))
	}
}

// receive identifies records, and checks at the end that each is committed where the reader was told it is.
func (l *ledger) receive(reader string, records ...client.Record) (deliveries []delivery) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range records {
		r := &records[i]
		d := delivery{l.identify(r), client.TopicPartition{Topic: r.Topic, Partition: r.Partition}, r.Offset}
		if d.send == nil {
			l.world.failf("changed", "%s got a record at offset %d of %v that nobody sent", reader, r.Offset, d.TopicPartition)
			continue
		}
		if i == 0 || i == len(records)-1 || r.Partition != records[i-1].Partition {
			l.world.logf("%s gets record %d at offset %d of %v (%d of %d)", reader, d.id, d.offset, d.TopicPartition, i+1, len(records))
		}
		deliveries = append(deliveries, d)
	}
	if len(deliveries) > 0 {
		l.checks = append(l.checks, func() {
			for _, d := range deliveries {
				if at := d.place(); at.log == nil || at.visibility != visible {
					l.world.failf("uncommitted read", "%s got record %d at offset %d of %v, where it is not committed", reader, d.id, d.offset, d.TopicPartition)
				}
			}
		})
	}
	return slices.Clone(deliveries)
}

// place REQUIRES the ledger's lock.
func (d delivery) place() place {
	for _, at := range d.places {
		if at.log.TopicPartition == d.TopicPartition && at.offset == d.offset {
			return at
		}
	}
	return place{}
}

func (c *receiver) close() {
	b := bounds{limit: 4*c.run.config.RetryTimeout + c.config.MaxPollInterval + hangMax, deadline: c.impatience(), afterCancel: closeGrace}
	began := time.Now()
	_ = c.callWithin("Consumer.Close", b, c.consumer.Close)
	if time.Since(began) >= min(closeGrace, cmp.Or(b.deadline, never))-slack {
		c.world.closeRanOut.Store(true)
	}
	noteClosed(c.world, "consumer "+c.name, c.consumer)
	c.consumer = nil
}

func (c *receiver) seek(partition client.TopicPartition, to client.Position) error {
	return c.call(fmt.Sprint("Seek of ", partition, " to ", to), c.run.config.RetryTimeout, func(ctx context.Context) error { return c.consumer.Seek(ctx, partition, to) })
}

// pauseBriefly pauses a partition during one step, which without a group must return none of its records.
func (c *receiver) pauseBriefly(step func() []delivery) {
	assigned := c.consumer.Assignment()
	if len(assigned) == 0 {
		return
	}
	paused := pick(c.dice, assigned...)
	c.world.logf("%s pauses %v", c.name, paused)
	_ = c.consumer.Pause(paused)
	got := slices.ContainsFunc(step(), func(d delivery) bool { return d.TopicPartition == paused })
	if got && c.config.Group == "" && c.world.routine {
		c.world.failf("wrong result", "%s got a record of %v, which is paused", c.name, paused)
	}
	_ = c.consumer.Resume(paused)
}

// partitionErrors returns the parts of an error of Poll.
func partitionErrors(err error) (all []*client.PartitionError) {
	if one, ok := err.(*client.PartitionError); ok {
		return []*client.PartitionError{one}
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, part := range joined.Unwrap() {
			all = append(all, partitionErrors(part)...)
		}
	} else if err = errors.Unwrap(err); err != nil {
		return partitionErrors(err)
	}
	return all
}

// trail is what a consumer without a group did in one partition, in order. The ledger's lock guards it.
type trail []trailStep

// trailStep has one of its fields set.
type trailStep struct {
	delivery
	seek *int64
	err  error
}

// directConsumerRole reads without a group. It must get every record once and in order, unless it seeks or is told otherwise.
func directConsumerRole(p *process, name string) role {
	l := &p.world.ledger
	var reached map[*send]bool // by the latest consumer
	subscribed := pick(p.dice, []string{eventsTopic}, []string{eventsTopic, bulkTopic})
	p.world.goals.add(consuming, func() (missing string) {
		l.locked(func() {
			for _, topic := range subscribed {
				for _, log := range l.live[topic] {
					last := slices.IndexFunc(log.records, func(s *stored) bool { return s.origin.name == "last.1" })
					if last >= 0 && !reached[log.records[last].send] {
						missing = fmt.Sprintf("%s has not reached the end of %v", name, log.TopicPartition)
					}
				}
			}
		})
		return missing
	})
	return func(a *actor) {
		for a.active() {
			config := a.consumerConfig(subscribed...)
			if a.dice.chance(20) {
				config.Topics, config.TopicPattern = nil, "events|bulk"
			}
			c := a.newReceiver(config)
			if c == nil {
				return
			}
			trails, seen, consumer := map[client.TopicPartition]trail{}, map[*send]bool{}, c.name
			l.locked(func() {
				reached = seen
				l.checks = append(l.checks, func() {
					for _, t := range trails {
						t.check(l, consumer, config.TopicPattern != "")
					}
				})
			})
			c.readDirectly(trails, seen)
			a.release(c.close)
		}
	}
}

func (c *receiver) readDirectly(trails map[client.TopicPartition]trail, seen map[*send]bool) {
	l := &c.world.ledger
	step := func() []delivery {
		deliveries, err := c.poll()
		l.locked(func() {
			for _, d := range deliveries {
				trails[d.TopicPartition], seen[d.send] = append(trails[d.TopicPartition], trailStep{delivery: d}), true
			}
			for _, failure := range partitionErrors(err) {
				trails[failure.TopicPartition] = append(trails[failure.TopicPartition], trailStep{err: failure.Err})
			}
		})
		return deliveries
	}
	for c.active() {
		step()
		if c.world.calm.Load() {
			continue
		}
		switch choice, assigned := c.dice.IntN(100), c.consumer.Assignment(); {
		case choice < 10:
			c.think(20 * time.Second)
		case choice < 13:
			c.pauseBriefly(step)
		case choice < 16 && len(assigned) > 0:
			partition := pick(c.dice, assigned...)
			offset := c.dice.Int64N(c.consumer.Offsets()[partition] + 1)
			if c.errs() {
				offset = pastTheEnd
			}
			if c.seek(partition, client.AtOffset(offset)) == nil {
				l.locked(func() { trails[partition] = append(trails[partition], trailStep{seek: &offset}) })
			}
		case choice < 17:
			return
		}
	}
}

// check REQUIRES the ledger's lock.
func (t trail) check(l *ledger, consumer string, byPattern bool) {
	var log *partitionLog // of the last record
	var next int64
	var sought, outOfRange, deleted bool
	for _, step := range t {
		switch {
		case step.seek != nil:
			next, sought = *step.seek, true
			continue
		case step.err != nil:
			outOfRange = outOfRange || errors.Is(step.err, client.ErrOffsetOutOfRange)
			deleted = deleted || isAny(step.err, client.ErrUnknownTopic, client.ErrDenied)
			continue
		}
		at := step.place()
		if at.log == nil {
			return // reported by receive
		}
		follows := func(from int64) bool {
			return at.offset >= from && !slices.ContainsFunc(at.log.records, func(s *stored) bool {
				return s.visibility == visible && s.offset >= from && s.offset < at.offset
			})
		}
		fromStart := at.offset <= at.log.start || follows(at.log.start)
		switch {
		case log != nil && log != at.log && !deleted && !byPattern:
			l.world.failf("skipped", "%s went on in a recreated %v without an error", consumer, step.TopicPartition)
		case log == at.log && follows(next), sought && follows(next):
		case fromStart && (log != at.log || outOfRange):
		default:
			l.world.failf("skipped", "%s expected offset %d of %v, and got %d without an error", consumer, next, step.TopicPartition, at.offset)
		}
		log, next, sought, outOfRange, deleted = at.log, at.offset+1, false, false, false
	}
}
