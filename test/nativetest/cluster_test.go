package nativetest

import (
	"errors"
	"slices"
	"strconv"
	"testing"

	"ringlog/client"
	"ringlog/server/servertest"
)

func TestCluster(t *testing.T) {
	t.Parallel()
	run(t, servertest.Options{Nodes: 3, Settings: quickGroups().Settings}, newTopicIsVisibleEverywhere)
}

// A topic that another client has just created must be usable at once, whichever broker is asked.
func newTopicIsVisibleEverywhere(f *fixture) {
	var producers []*client.Producer
	for _, address := range f.cluster.NativeAddrs() {
		producers = append(producers, f.another(client.Config{Brokers: []string{address}}).producer(client.ProducerConfig{}))
	}
	for n := range 30 {
		topic := f.sibling(strconv.Itoa(n))
		topic.create(1)
		f.check(producers[n%3].ProduceAsync(f.ctx, topic.numbered(0), nil))
	}
}

// leaders returns the native address of each partition's leader, and of the group's coordinator.
func (f *fixture) leaders() (partitions []string, coordinator string) {
	f.Helper()
	admin, addresses := f.admin(), f.cluster.NativeAddrs()
	f.await("the leaders", func() bool {
		topics, err := admin.ListTopics(f.ctx, f.name)
		found := admin.FindGroupCoordinators(f.ctx, f.name)[f.name]
		if err != nil || topics.Error() != nil || found.Err != nil {
			return false
		}
		partitions, coordinator = nil, addresses[found.NodeID-1]
		for _, p := range topics[f.name].Partitions.Sorted() {
			partitions = append(partitions, addresses[p.Leader-1])
		}
		return true
	})
	return partitions, coordinator
}

func TestRestart(t *testing.T) {
	t.Parallel()
	run(t, quickGroups(), markerInLaterEpochIsNoDivergence)
}

// A restart inside a transaction puts its marker into a later leader epoch, which must not look like lost records.
func markerInLaterEpochIsNoDivergence(f *fixture) {
	f.create(1)
	p, c := f.transactional(), f.member(client.ConsumerConfig{})
	for n := range 2 {
		f.send(p, n, n+1)
		f.check(p.Flush(f.ctx))
		f.cluster.Restart()
		f.check(p.CommitTransaction(f.ctx))
		f.wantNext(c, n)
		f.check(c.Commit(f.ctx))
	}
	f.check(c.Close(f.ctx))
	f.store(0, 2, 3)
	f.wantNext(f.member(client.ConsumerConfig{}), 2)
}

func TestOutage(t *testing.T) {
	t.Parallel()
	run(t, servertest.Options{}, recordsWaitForLeader)
}

// Records without a key must wait in the buffer while no partition has a leader.
func recordsWaitForLeader(f *fixture) {
	f.create(1)
	p := f.producer(client.ProducerConfig{})
	_, err := f.DescribeTopic(f.ctx, f.name)
	f.check(err)
	f.cluster.Stop()
	f.check(p.ProduceAsync(f.ctx, client.Record{Topic: f.name, Value: []byte("7")}, nil))
	f.await("a failed attempt", func() bool { return f.Stats().ConnectionFailures > 1 })
	f.cluster.Restart()
	f.check(p.Flush(f.ctx))
	f.wantLog(7)
}

func TestLostCoordinator(t *testing.T) {
	t.Parallel()
	run(t, servertest.Options{Nodes: 3, Settings: quickGroups().Settings}, deadCoordinatorIsForgotten)
}

// A coordinator that never returns must be replaced for commits, transactions and lookups alike.
func deadCoordinatorIsForgotten(f *fixture) {
	f = f.another(client.Config{RetryTimeout: testTimeout})
	f.create(3)
	f.store(0, 0, 2)
	p, c := f.transactional(), f.member(client.ConsumerConfig{ManualCommit: true, MaxPollRecords: 1})
	f.wantNext(c, 0)
	f.check(p.CommitTransaction(f.ctx, c))
	f.wantNext(c, 1)
	_, coordinator := f.leaders()
	f.cluster.Stop(slices.Index(f.cluster.NativeAddrs(), coordinator) + 1)
	f.check(p.CommitTransaction(f.ctx, c))
	f.wantCommitted(2, -1, -1)
	_, err := f.Offsets(f.ctx, f.name, client.Latest())
	f.check(errors.Join(err, c.Close(f.ctx)))
}
