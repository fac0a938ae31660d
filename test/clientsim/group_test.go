package clientsim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"ringlog/client"
	"ringlog/internal/base/pacing"
)

const readersGroup = "readers"

// member is a consumer of readersGroup. Between them, the members must process every record.
type member struct {
	*receiver
	// backlog, with a deferring member, has the records that other goroutines would be processing.
	defers     bool
	backlog    []delivery
	finished   map[client.TopicPartition]int64
	checkOwned func([]delivery) // optional
	journal    *journal         // optional
}

func groupMemberRole(p *process, name string) role {
	l := &p.world.ledger
	p.world.goals.add(consuming, func() (missing string) {
		l.locked(func() {
			for _, topic := range []string{eventsTopic, bulkTopic} {
				if record := l.firstMissing(topic, func(_ *partitionLog, s *stored) bool { return s.processed }); record != "" {
					missing = "no member of the group has processed " + record
				}
			}
		})
		return missing
	})
	static := p.dice.chance(20)
	return func(a *actor) {
		var revocations *journal
		if a.dice.chance(30) {
			revocations = a.newJournal()
		}
		for a.active() {
			m := &member{defers: a.dice.chance(25), finished: map[client.TopicPartition]int64{}, journal: revocations}
			config := a.consumerConfig(eventsTopic, bulkTopic)
			config.Group, config.ManualCommit, config.MaxPollInterval = readersGroup, m.defers || a.dice.chance(30), 30*time.Second
			if static {
				config.InstanceID = name
			}
			if a.dice.chance(20) {
				config.Topics, config.TopicPattern = nil, "events|bulk"
			}
			if m.defers || a.dice.chance(40) {
				config.OnRevoked = m.onRevoked
			}
			if a.dice.chance(50) {
				m.addOnAssigned(&config)
			}
			if m.receiver = a.newReceiver(config); m.receiver == nil {
				return
			}
			m.read()
			if a.errs() && config.OnRevoked == nil {
				a.abandon(m.close)
			} else {
				a.release(m.close)
			}
		}
	}
}

func (m *member) read() {
	if m.defers && m.dice.chance(50) {
		defer m.commitInBackground()()
	}
	for m.active() && m.step() {
	}
}

func (m *member) process(deliveries []delivery) {
	m.world.ledger.locked(func() {
		for _, d := range deliveries {
			d.processed = true
			m.finished[d.TopicPartition] = d.offset + 1
		}
	})
}

// step reports whether the program keeps the consumer.
func (m *member) step() bool {
	deliveries, err := m.poll() // which may be repeated after any error
	for _, failure := range partitionErrors(err) {
		if strings.Contains(failure.Error(), "created again") {
			m.commitVoidOffset(failure.TopicPartition)
		}
	}
	if m.checkOwned != nil {
		m.checkOwned(deliveries)
	}
	r := m.dice
	switch {
	case m.defers:
		m.stepDeferring(deliveries)
		return true
	case len(deliveries) > 0 && m.errs():
		m.world.logf("%s fails while it processes", m.name)
		m.process(deliveries[:r.IntN(len(deliveries))])
		if r.chance(50) { // this Poll confirms nothing
			ended, cancel := context.WithCancel(m.ctx)
			cancel()
			_, _ = m.consumer.Poll(ended)
		}
		return false
	case len(deliveries) > 0 && m.errs():
		m.think(2 * m.config.MaxPollInterval)
	}
	m.process(deliveries)
	if len(deliveries) > 0 && m.config.ManualCommit || r.chance(5) {
		m.commit()
	}
	if m.world.calm.Load() {
		return true
	}
	switch choice, assigned := r.IntN(100), m.consumer.Assignment(); {
	case choice < 2:
		m.pauseBriefly(func() []delivery {
			deliveries, _ := m.poll()
			m.process(deliveries)
			return deliveries
		})
	case choice < 3 && len(assigned) > 0:
		_ = m.seek(pick(r, assigned...), client.Earliest())
	case choice < 4:
		return false
	case choice < 10 && len(assigned) > 0 && m.errs():
		return m.passTheEnd(pick(r, assigned...))
	}
	return true
}

// commitVoidOffset commits what the program remembers of a deleted topic, of whose successor it has read nothing yet.
func (m *member) commitVoidOffset(partition client.TopicPartition) {
	err := m.call("CommitOffsets of a deleted topic", m.run.config.RetryTimeout, func(ctx context.Context) error {
		return m.consumer.CommitOffsets(ctx, map[client.TopicPartition]int64{partition: 1})
	})
	if err == nil || errors.Is(err, client.ErrOffsetOutOfRange) {
		m.world.failf("wrong result", "%s took an offset of the deleted %v for one of its successor, and got %v", m.name, partition, err)
	}
}

// passTheEnd tries to commit an offset past the end, directly or by closing after a Seek. It reports whether the
// program keeps the consumer.
func (m *member) passTheEnd(partition client.TopicPartition) bool {
	if m.dice.chance(50) {
		return m.seek(partition, client.AtOffset(pastTheEnd)) != nil
	}
	_ = m.call("CommitOffsets past the end", m.run.config.RetryTimeout, func(ctx context.Context) error {
		return m.consumer.CommitOffsets(ctx, map[client.TopicPartition]int64{partition: pastTheEnd})
	})
	return true
}

// commit may give up its first attempt while that is on its way.
func (m *member) commit() {
	if m.errs() {
		m.hurry = m.roundTrips(1)
		_ = m.call("Commit", m.run.config.RetryTimeout, m.consumer.Commit)
	}
	_ = m.call("Commit", m.run.config.RetryTimeout, m.consumer.Commit)
}

func (m *member) stepDeferring(deliveries []delivery) {
	var done []delivery
	m.world.ledger.locked(func() {
		m.backlog = append(m.backlog, deliveries...)
		count := m.dice.IntN(len(m.backlog) + 1)
		if len(deliveries) == 0 {
			count = len(m.backlog)
		}
		done, m.backlog = m.backlog[:count:count], m.backlog[count:]
	})
	if len(done) == 0 {
		return
	}
	m.process(done)
	var offsets map[client.TopicPartition]int64
	m.world.ledger.locked(func() { offsets = maps.Clone(m.finished) })
	_ = m.call("CommitOffsets", m.run.config.RetryTimeout, func(ctx context.Context) error { return m.consumer.CommitOffsets(ctx, offsets) })
}

func (m *member) enterCallback() (leave func()) {
	m.callbacks.Add(1)
	return func() { m.callbacks.Add(1) }
}

// misbehave may panic or hang. Callbacks run on other goroutines than the actor, so it has dice of its own.
func (m *member) misbehave(callback string) {
	w := m.world
	r := w.dice(fmt.Sprint(m.name, " ", m.callbacks.Load()))
	if !r.chance(m.careless) || w.calm.Load() {
		return
	}
	if r.chance(50) {
		w.logf("%s panics in %s", m.name, callback)
		panic(errPanicked)
	}
	w.logf("%s hangs in %s", m.name, callback)
	w.closeRanOut.Store(true) // a Close may have to do without it
	<-time.After(r.between(0, hangMax))
}

func (m *member) onRevoked(ctx context.Context, consumer *client.Consumer, partitions []client.TopicPartition) {
	defer m.enterCallback()()
	w := m.world
	w.logf("%s loses %v", m.name, partitions)
	offsets := map[client.TopicPartition]int64{}
	w.ledger.locked(func() {
		m.backlog = slices.DeleteFunc(m.backlog, func(d delivery) bool { return slices.Contains(partitions, d.TopicPartition) })
		for _, p := range partitions {
			if offset, ok := m.finished[p]; ok {
				offsets[p] = offset
				delete(m.finished, p)
			}
		}
	})
	m.misbehave("OnRevoked")
	if m.journal != nil {
		m.journal.write()
	}
	var err error
	if m.defers {
		err = consumer.CommitOffsets(ctx, offsets)
	} else {
		err = consumer.Commit(ctx)
	}
	if ctx.Err() == nil {
		w.checkError(m.name, "a commit in OnRevoked", err)
	}
}

// journal is a producer for callbacks, which the program leaves to Client.Close. That has to close the consumers first.
type journal struct {
	*sender
	turn chan struct{}
}

// newJournal returns nil if the actor has to stop.
func (a *actor) newJournal() *journal {
	name := a.nextName()
	writer := &actor{run: a.run, name: name, dice: a.world.dice(name)}
	s := writer.newSender(client.ProducerConfig{MaxBlock: -1, DeliveryTimeout: 2 * time.Minute})
	if s == nil {
		return nil
	}
	return &journal{s, make(chan struct{}, 1)}
}

func (j *journal) write() {
	const readersGrace = closeGrace - time.Second
	j.turn <- struct{}{}
	defer func() { <-j.turn }()
	err := j.produce(j.newSend(outputTopic, 10), withFlush)
	if closing := j.closing.Load(); errors.Is(err, client.ErrClosed) && !j.closed.Load() && time.Since(*closing) < readersGrace {
		j.world.failf("callback", "Client.Close has closed %s before the consumer whose OnRevoked uses it", j.origin.name)
	}
}

// tailRole has a group of its own that starts at Latest(). It must get each record that is sent after its first NewConsumer.
// In a recreated topic the group may have no offset, and cannot get one while it has a member that failed to leave. So
// each later NewConsumer counts as the first. The same goes for a group that was deleted.
func tailRole(p *process, name string) role {
	l := &p.world.ledger
	first, got, deleted := math.MaxInt, map[*send]bool{}, false
	p.world.hasTail = true
	p.world.goals.add(consuming, func() (missing string) {
		l.locked(func() {
			has := func(_ *partitionLog, s *stored) bool { return s.id < first || got[s.send] }
			if record := l.firstMissing(eventsTopic, has); record != "" {
				missing = name + " has not got " + record
			}
		})
		return missing
	})
	return func(a *actor) {
		for a.active() {
			config := a.consumerConfig(eventsTopic)
			config.Group, config.Start = name, client.Latest()
			stalls := a.world.routine && a.dice.chance(30)
			if stalls {
				config.MaxPollInterval = 5 * time.Second
			}
			c := a.newReceiver(config)
			if c == nil {
				return
			}
			polls := first != math.MaxInt || a.dice.chance(50)
			l.locked(func() {
				if first == math.MaxInt || l.creations > len(topics) || deleted {
					first = len(l.sends)
				}
			})
			if !polls { // so only NewConsumer can have stored the start
				a.think(20 * time.Second)
			}
			for kept := false; polls && a.active() && (a.world.calm.Load() || kept || !a.dice.chance(10)); {
				if stalls && !kept && a.dice.chance(30) && pacing.Sleep(a.ctx, 2*config.MaxPollInterval) == nil { // the member has left
					deleted, kept = true, true // only this consumer still knows the offsets
					a.world.deleteGroup(name)
				}
				deliveries, _ := c.poll()
				l.locked(func() {
					for _, d := range deliveries {
						got[d.send] = true
					}
				})
			}
			a.release(c.close)
		}
	}
}
