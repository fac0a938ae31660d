package replication

import (
	"testing"
	"time"

	"ringlog/engine"
)

// The shard of a former leader appends a last batch after the broker has learned of its successor. The successor's
// batch for the same offset may be at any point of its way when that happens.
func TestFollowerReportsNoBatchOfItsEarlierRoleAsACopy(t *testing.T) {
	for stalledTurns := range 8 {
		r := newRig(t, engine.LogConfig{}, nil)
		old := r.leader()
		r.produce(plain("a", "0"))
		r.isolateOnly(1)
		r.elect(2)
		r.appendOnLeader("kept")
		old.stalled = true
		old.submit(engine.Append{Batch: plain("a", "lost")})
		r.isolateOnly()
		for range stalledTurns {
			r.turn()
		}
		old.stalled, old.deaf = false, true
		r.pass(100 * time.Millisecond)
		if r.leader().log.State().HighWatermark > 1 {
			t.Fatalf("after a stall of %d turns, offset 1 is committed although broker 1 has another record there", stalledTurns)
		}
		old.deaf = false
		r.expect("a=0", "a=kept")
	}
}

// electStalledFollower makes broker 2 the leader while its shard has yet to append offset 1, which the others hold.
func (r *rig) electStalledFollower() *host {
	h := r.hosts[2]
	r.produce(plain("a", "0"))
	r.converge()
	h.stalled = true
	r.appendOnLeader("1")
	r.elect(2)
	r.turn()
	return h
}

// A coordinator loads its log after this wait. It would miss a record that is appended and committed afterwards.
func TestNewLeaderIsNotCommittedBeforeItsShardHasTheRole(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	h, committed := r.electStalledFollower(), int64(-1)
	h.node.Await(Wait{Topic: r.topic().ID, LeaderEpoch: r.partition().LeaderEpoch, Committed: true, Timeout: time.Minute, Done: func(err error) {
		r.check(err)
		committed = h.log.State().HighWatermark
	}})
	r.pass(200 * time.Millisecond)
	h.stalled = false
	if r.expect("a=0", "a=1"); committed != 2 {
		t.Errorf("the wait ended at the high watermark %d, want 2", committed)
	}
}

func TestNewLeaderTruncatesNoFollowerBeforeItsShardHasTheRole(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	h := r.electStalledFollower()
	r.pass(200 * time.Millisecond)
	for _, id := range []int32{1, 3} {
		if end := r.hosts[id].log.State().Next; end != 2 {
			t.Errorf("broker %d was truncated to offset %d, although the leader has received offset 1", id, end)
		}
	}
	h.stalled = false
	r.expect("a=0", "a=1")
}

// The followers cannot connect yet. Without them in the ISR, nobody could replace the stalled leader.
func TestNewLeaderEvictsNoFollowerBeforeItsShardHasTheRole(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.electStalledFollower()
	if r.pass(2 * r.settings.LagMax); len(r.partition().ISR) != 3 {
		t.Errorf("the ISR is %v", r.partition().ISR)
	}
}
