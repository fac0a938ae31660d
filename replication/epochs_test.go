package replication

import (
	"strconv"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/engine/disk/crash"
	"ringlog/meta"
)

func (r *rig) elect(id int32) {
	r.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: r.topic().ID, Leader: id}}})
}

// KIP-101: a follower restarts before it learns the high watermark, and then leads.
func TestRestartedFollowerKeepsRecordsAboveItsHighWatermark(t *testing.T) {
	r := newRestoreRig(t)
	r.cut(3)
	r.produce(plain("a", "1"))
	r.cut(2, 1)
	r.startUntil(hasLeader, 2)
	if r.pass(time.Second); r.partition().Leader != 2 || r.leader().log.State().HighWatermark != 0 {
		t.Fatalf("broker 2 must lead with a stale high watermark: %+v", r.partition())
	}
	r.startUntil(allInSync, 3, 1)
	r.expect("a=1")
}

// KIP-279: two replicas lead in turn without hearing of each other, so neither has the other's epochs.
func TestInterleavedEpochsConverge(t *testing.T) {
	r := newRestoreRig(t)
	r.produce(plain("a", "0"))
	r.cut(3, 2, 1)
	for turn, value := range []string{"1", "2", "3", "4"} {
		h := r.hosts[1+turn%2]
		r.startUntil(hasLeader, h.id)
		r.check(r.result(h.submit(engine.Append{Batch: plain("a", value), LeaderOnly: true})))
		r.cut(h.id)
	}
	r.startUntil(allInSync, 2, 1, 3)
	r.expect("a=0", "a=2", "a=4")
}

func TestElectionsWithoutWritesTruncateNothing(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.produce(plain("a", "1"))
	for turn := range int32(12) {
		r.elect(1 + (turn+1)%3)
		r.pass(time.Duration(turn) * 5 * time.Millisecond)
	}
	r.produce(plain("a", "2"))
	r.expect("a=1", "a=2")
	for _, h := range r.hosts[1:] {
		if m := h.node.metrics; m.Truncations+m.Resets > 0 {
			t.Errorf("broker %d: %+v", h.id, m)
		}
	}
}

// KIP-903: a follower loses its disk while the proposal to add it to the ISR is on its way.
func TestStaleProposalDoesNotAdmitAWipedReplica(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.produce(plain("a", "1"))
	r.noQuorum = true
	r.cut(3)
	r.start(3)
	r.until("the proposal", func() bool { return len(r.commands) > 0 })
	r.cut(3)
	r.hosts[3].disk = crash.New(crash.Options{})
	r.start(3)
	r.noQuorum = false
	if r.turn(); len(r.partition().ISR) != 2 {
		t.Fatalf("ISR %v", r.partition().ISR)
	}
	r.expect("a=1")
}

// KIP-966: the last in-sync replica of a relaxed topic loses power, and must wait for the one that did not.
func TestRelaxedReplicaDoesNotLeadAfterPowerLoss(t *testing.T) {
	r := newRig(t, engine.LogConfig{FlushMessages: 1 << 20, FlushMillis: 1 << 20}, nil)
	r.cut(3)
	r.produce(plain("a", "1"))
	r.fence(2)
	r.cut(1)
	r.start(1)
	r.start(3)
	if r.pass(time.Second); r.partition().Leader != meta.NoLeader {
		t.Fatalf("partition %+v", r.partition())
	}
	r.commit(meta.UnfenceBroker{ID: 2, Epoch: r.epochOf(2)})
	r.expect("a=1")
}

func TestRelaxedReplicasAgreeAfterAllLosePower(t *testing.T) {
	r := withElectors(newRig(t, engine.LogConfig{FlushMessages: 1 << 20, FlushMillis: 1 << 20}, nil), meta.LevelMax)
	for round := range int32(6) {
		for range 10 {
			r.produce(plain("a", strconv.Itoa(int(round))))
		}
		r.cut(1, 2, 3)
		for n := range int32(3) {
			r.start(1 + (round+n)%3)
		}
		r.startUntil(allInSync)
		r.converge()
	}
}

func TestUncleanLeaderContinuesAtTheRemoteEnd(t *testing.T) {
	r := withElectors(newRig(t, engine.LogConfig{}, map[string]string{"remote.storage.enable": "true"}), meta.LevelMax)
	r.cut(3)
	for _, value := range []string{"remote", "remote", "lost"} {
		r.produce(plain("a", value))
	}
	r.commit(meta.ChangeRemoteLog{LeaderEpoch: r.partition().LeaderEpoch, Log: meta.RemoteLog{Topic: r.topic().ID, Version: 1, End: 2}})
	r.cut(1, 2)
	r.start(3)
	r.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: r.topic().ID, Leader: 3, Unclean: true}}})
	r.startUntil(allInSync, 1, 2)
	r.converge()
	if offset := r.produce(plain("a", "new")); offset != 2 {
		t.Fatalf("the next offset is %d", offset)
	}
	r.expect("a=new")
}
