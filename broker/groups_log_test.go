package broker_test

import (
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/engine"
	"ringlog/group"
	"ringlog/record"
)

// heldAppends is an engine that hands its appends to the test instead of starting them.
type heldAppends struct {
	*engine.Engine
	held chan *engine.AppendGroup
}

func (e heldAppends) Append(group *engine.AppendGroup) { e.held <- group }

// withTwoCommits starts two offset commits on a standalone broker, and passes their appends to the test.
func withTwoCommits(t *testing.T, test func(n *rigNode, store *engine.Engine, first, second *engine.AppendGroup)) {
	synctest.Test(t, func(t *testing.T) {
		store := heldAppends{simulatedEngine(t), make(chan *engine.AppendGroup, 2)}
		b, _ := brokertest.Start(t, store, brokertest.Options{Configs: map[string]string{"offsets.topic.num.partitions": "1"}})
		n := &rigNode{Broker: b, rig: &clusterRig{T: t}}
		brokertest.CreateTopic(t, b, "orders", 1, nil)
		_, err := b.FindGroupCoordinator(t.Context(), "group")
		n.rig.check(err)
		for offset := range int64(2) {
			b.StartAskGroup("group", n.offsetCommit(offset))
			settle()
		}
		test(n, store.Engine, <-store.held, <-store.held)
	})
}

// failAppend starts an append so that the engine rejects it, which makes the coordinator load its log again.
func failAppend(store *engine.Engine, group *engine.AppendGroup) {
	group.Appends[0].Epoch++
	store.Append(group)
}

func TestCoordinatorStoresNothingAfterAFailedAppend(t *testing.T) {
	withTwoCommits(t, func(n *rigNode, store *engine.Engine, first, second *engine.AppendGroup) {
		failAppend(store, first)
		store.Append(second)
		pass(time.Second)
		n.rig.expectOffset(n, group.NoOffset)
	})
}

func TestCoordinatorDoesNotSkipARecordThatItCannotRead(t *testing.T) {
	withTwoCommits(t, func(n *rigNode, store *engine.Engine, first, second *engine.AppendGroup) {
		var b record.Builder
		b.Reset(record.BuilderOptions{})
		b.Append(1, []byte{0, 1, 0}, []byte{0}) // a truncated offset commit
		batch, err := b.Build()
		n.rig.check(err)
		first.Appends[0].Batch = batch
		store.Append(first)
		failAppend(store, second)
		pass(time.Second)
		_, err = n.committedOffset()
		n.rig.expectError(err, broker.ErrCoordinatorUnavailable)
	})
}
