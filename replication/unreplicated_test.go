package replication

import (
	"errors"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/test/kit/simengine"
)

const salvagedAlone = "1: a=alone accepted as unreplicated"

// newIsolatedRig cuts off the leader, broker 1, after its followers have copied a record with acks=1.
func newIsolatedRig(t *testing.T) (restoreRig, *host) {
	r := withElectors(newRig(t, engine.LogConfig{}, nil), meta.LevelMax)
	r.produceLeaderOnly("a", "1")
	r.converge()
	r.leader().isolated = true
	return r, r.leader()
}

// replaceFirst fences broker 1, and reconnects it once its successor leads.
func (r restoreRig) replaceFirst() {
	r.fence(1)
	r.pass(100 * time.Millisecond)
	r.commit(meta.UnfenceBroker{ID: 1, Epoch: r.epochOf(1)})
	r.hosts[1].isolated = false
}

func TestFormerLeaderSetsAsideWhatItAcknowledged(t *testing.T) {
	for name, depose := range map[string]func(restoreRig, *host){
		"fenced": func(r restoreRig, _ *host) { r.replaceFirst() },
		"an election that it did not yield for": func(r restoreRig, old *host) {
			r.elect(2)
			r.pass(100 * time.Millisecond)
			old.isolated = false
		},
		"several epochs pass before it connects": func(r restoreRig, old *host) {
			old.deaf = true
			r.replaceFirst()
			r.pass(100 * time.Millisecond)
			r.elect(3)
			r.pass(100 * time.Millisecond)
			old.deaf = false
		},
		"its log is reopened": func(r restoreRig, old *host) {
			node := old.node
			node.Apply(Update{Image: r.image, Settings: r.settings, Topics: []Topic{{
				Topic: r.topic(), Log: func(int32) (*engine.Log, error) { return nil, errors.New("the disk is offline") },
			}}})
			r.restartEngine(old)
			r.replaceFirst()
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, old := newIsolatedRig(t)
			r.produceLeaderOnly("a", "alone")
			depose(r, old)
			r.expect("a=1")
			r.expectSalvage(salvagedAlone)

			r.elect(1) // the same offset is now taken by a record that is not acknowledged
			r.converge()
			r.appendUncommitted()
			r.replaceFirst()
			r.expect("a=1")
			r.expectSalvage(salvagedAlone)
		})
	}
}

// restartEngine gives a running node a new engine, whose logs are recovered from the disk.
func (r restoreRig) restartEngine(h *host) {
	h.disk = h.disk.Crash(1)
	h.engine.Abandon()
	stepper, free, err := simengine.Start(h.disk, &r.now, h.node.options.Logger)
	r.check(err)
	r.Cleanup(free)
	h.engine, h.node.options.Engine = stepper, stepper.Engine
}

func TestFormerLeaderDropsWhatItDidNotAcknowledge(t *testing.T) {
	r, old := newIsolatedRig(t)
	r.appendUncommitted()
	if r.result(old.submit(engine.Append{Batch: plain("a", "rejected"), LeaderOnly: true, CheckEpoch: true, Epoch: 99})) == nil {
		t.Fatal("accepted a batch for another epoch")
	}
	old.node.Yield(r.topic().ID, 0)
	r.pass(100 * time.Millisecond)
	old.submit(engine.Append{Batch: plain("a", "during a handover"), LeaderOnly: true})
	r.replaceFirst()
	r.expect("a=1")
	r.expectSalvage()
}

func TestFormerLeaderRejoinsAlthoughSalvageFails(t *testing.T) {
	for lasting, want := range map[bool][]string{false: {salvagedAlone}, true: nil} {
		r, old := newIsolatedRig(t)
		r.produceLeaderOnly("a", "alone")
		old.noRoom = true
		r.replaceFirst()
		r.pass(setAsideRetry / 2)
		old.noRoom = lasting
		r.expect("a=1")
		r.expectSalvage(want...)
	}
}

func TestCopyingACompactedBatchAgainSetsNothingAside(t *testing.T) {
	r, old := newIsolatedRig(t)
	r.replaceFirst()
	r.expect("a=1")
	p := old.node.partitions[0]
	if p.state.LeaderOnlyEnd != 1 {
		t.Fatalf("LeaderOnlyEnd is %d", p.state.LeaderOnlyEnd)
	}
	p.state.HighWatermark = 0 // a truncation below it is disputed
	before := old.node.metrics.Truncations
	p.truncate(0, 0) // as follower.update does for a batch that straddles the log end
	r.pass(time.Second)
	r.expect("a=1")
	r.expectSalvage()
	if got := old.node.metrics.Truncations - before; got != 1 {
		t.Errorf("%d truncations", got)
	}
}

func TestSalvageFailuresOfAnEarlierLeadershipDoNotCount(t *testing.T) {
	r, old := newIsolatedRig(t)
	old.node.partitions[0].unreplicatedFailures = unreplicatedAttempts
	r.produceLeaderOnly("a", "alone")
	r.replaceFirst()
	r.expect("a=1")
	r.expectSalvage(salvagedAlone)
}
