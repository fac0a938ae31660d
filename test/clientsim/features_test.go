package clientsim

// The programs' use of hooks, partitioners, OnAssigned, commits from other goroutines, and the calls on groups.

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/client"
	"ringlog/internal/base/pacing"
)

type recordKey struct{}

// addHooks checks that each record's context reaches OnProduced exactly once.
func (p *process) addHooks() {
	var open atomic.Int64
	p.config.Hooks.OnProduce = func(ctx context.Context, r *client.Record) context.Context {
		open.Add(1)
		return context.WithValue(ctx, recordKey{}, len(r.Value))
	}
	p.config.Hooks.OnProduced = func(ctx context.Context, r client.Record, _ client.Result, _ error) {
		open.Add(-1)
		if ctx.Value(recordKey{}) == nil {
			p.world.failf("hook", "OnProduced of %s did not get the context of OnProduce", p.name)
		}
	}
	p.world.atEnd = append(p.world.atEnd, func() {
		if n := open.Load(); n != 0 {
			p.world.failf("hook", "%s has had %d more calls of OnProduce than of OnProduced", p.name, n)
		}
	})
}

// addPartitioner sends some records to partition 0, and makes a mistake for a few.
func (a *actor) addPartitioner(config *client.ProducerConfig) {
	w, careless := a.world, a.careless > 0
	config.Partitioner = func(r client.Record, partitions int32) int32 {
		switch id := binary.BigEndian.Uint32(r.Value); {
		case id%31 == 30 && careless && !w.calm.Load():
			return partitions
		case id%37 == 36 && careless && !w.calm.Load():
			panic(errPanicked)
		case id%2 == 0:
			return 0
		}
		return client.DefaultPartition(r, partitions)
	}
}

// failInCallback is the end of a producer's callback that has a bug.
func failInCallback() { panic(errPanicked) }

// owners has the member whose OnAssigned has run last for each partition.
type owners struct {
	byPartition sync.Map    // of owner
	deletions   sync.Map    // the time of the last one, by topic
	unknown     atomic.Bool // a cluster was replaced, so two coordinators may have given out a partition
}

type owner struct {
	name    string
	created time.Time
}

func (o *owners) assign(m *member, partitions []client.TopicPartition) {
	for _, p := range partitions {
		o.byPartition.Store(p, owner{m.name, m.created})
	}
}

// check leaves out a member that is older than the topic, for which the name may still mean the one that was deleted.
func (o *owners) check(m *member, d delivery) {
	stored, _ := o.byPartition.Load(d.TopicPartition)
	last, _ := stored.(owner)
	if deleted, ok := o.deletions.Load(d.Topic); ok && !earliest(m.created, last.created).After(deleted.(time.Time)) {
		return
	}
	if last.name != m.name && !o.unknown.Load() && m.closing.Load() == nil {
		m.world.failf("two owners", "%s got a record of %v, which has since been assigned to %v", m.name, d.TopicPartition, last.name)
	}
}

// assignments checks that a member gets only records of partitions between their OnAssigned and their OnRevoked.
type assignments struct {
	sync.Mutex
	owned map[client.TopicPartition]bool
}

func (m *member) addOnAssigned(config *client.ConsumerConfig) {
	a := &assignments{owned: map[client.TopicPartition]bool{}}
	mark := func(partitions []client.TopicPartition, owned bool) {
		a.Lock()
		defer a.Unlock()
		for _, p := range partitions {
			if owned && a.owned[p] {
				m.world.failf("callback", "%s is assigned %v twice", m.name, p)
			}
			a.owned[p] = owned
		}
	}
	config.OnAssigned = func(_ context.Context, _ *client.Consumer, partitions []client.TopicPartition) {
		defer m.enterCallback()()
		m.world.logf("%s is assigned %v", m.name, partitions)
		m.world.owners.assign(m, partitions)
		m.misbehave("OnAssigned")
		mark(partitions, true)
	}
	config.OnRevoked = func(ctx context.Context, consumer *client.Consumer, partitions []client.TopicPartition) {
		mark(partitions, false)
		m.onRevoked(ctx, consumer, partitions)
	}
	m.checkOwned = func(deliveries []delivery) {
		a.Lock()
		defer a.Unlock()
		for _, d := range deliveries {
			m.world.owners.check(m, d)
			if !a.owned[d.TopicPartition] && m.closing.Load() == nil {
				m.world.failf("callback", "%s got a record of %v, for which OnAssigned has not run", m.name, d.TopicPartition)
			}
		}
	}
}

// commitInBackground commits what a deferring member has finished, whatever its Poll is doing, until stop is called.
func (m *member) commitInBackground() (stop func()) {
	ctx, cancel := context.WithCancel(m.ctx)
	consumer := m.consumer
	var running sync.WaitGroup
	running.Go(func() {
		for r := m.world.dice(m.name + " commits"); pacing.Sleep(ctx, r.between(100*time.Millisecond, 10*time.Second)) == nil; {
			var offsets map[client.TopicPartition]int64
			m.world.ledger.locked(func() { offsets = maps.Clone(m.finished) })
			m.world.checkError(m.name, "CommitOffsets on another goroutine", consumer.CommitOffsets(ctx, offsets))
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// checkGroupsAreEmpty is for the end of a run without outages, when every member has had the time to leave.
func (w *world) checkGroupsAreEmpty(c *client.Client) {
	for _, name := range []string{readersGroup, pipelineGroup} {
		info, err := c.DescribeGroup(context.Background(), name)
		if errors.Is(err, client.ErrUnknownGroup) {
			continue
		}
		w.must(err)
		if slices.ContainsFunc(info.Members, func(m client.GroupMember) bool { return m.InstanceID == "" }) && !w.closeRanOut.Load() {
			w.failf("member left behind", "group %s still has %v after all consumers were closed", name, info.Members)
		}
	}
}

// operatorRole describes the readers' group and rewinds it. That must fail while it has members, and only repeats records otherwise.
func operatorRole(*process, string) role {
	return func(a *actor) {
		for ; a.active() && !a.world.calm.Load(); a.think(20 * time.Second) {
			rewinds := a.dice.chance(50)
			_ = a.call("DescribeGroup or ResetOffsets", 4*a.config.RetryTimeout, func(ctx context.Context) (err error) {
				if rewinds {
					_, err = a.client.ResetOffsets(ctx, readersGroup, client.ResetConfig{Topics: []string{eventsTopic}})
				} else {
					_, err = a.client.DescribeGroup(ctx, readersGroup)
				}
				if isAny(err, client.ErrUnknownGroup, client.ErrGroupActive) {
					return nil
				}
				return err
			})
		}
	}
}
