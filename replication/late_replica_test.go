package replication

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/meta"
)

// storeImage puts the current metadata on the disks of brokers.
func (r restoreRig) storeImage(ids ...int32) {
	for _, id := range ids {
		r.hosts[id].stored = r.image
	}
}

// commitOverATail cuts the power of all brokers while the leader has a write in flight. The others return and commit.
func (r restoreRig) commitOverATail() {
	r.produce(plain("a", "1"))
	r.appendUncommitted()
	r.storeImage(1, 2, 3)
	r.cut(1, 2, 3)
	r.startUntil(twoInSync, 2, 3)
	r.produce(plain("c", "3"))
}

func TestLateTailThatTwoPeersLackRaisesNoAlarm(t *testing.T) {
	r := withElectors(newRig(t, engine.LogConfig{}, nil), meta.LevelMax)
	r.commitOverATail()
	r.startUntil(allInSync, 1)
	r.expect("a=1", "c=3")
	r.expectSalvage("1: never=acknowledged accepted as uncommitted")
}

func TestWritesToALoneLeaderRaiseNoAlarm(t *testing.T) {
	for _, sawItsFencing := range []bool{false, true} {
		r := newReviewRig(t, "2")
		r.produce(plain("a", "1"))
		r.converge()
		r.cut(3, 2, 1)
		r.startUntil(hasLeader, 1)
		r.produceLeaderOnly("acks", "1")
		r.storeImage(1)
		if r.cut(1); sawItsFencing {
			r.storeImage(1)
		}
		r.startUntil(twoInSync, 2, 3)
		r.produce(plain("c", "3"))
		r.startUntil(allInSync, 1)
		r.expect("a=1", "c=3")
		r.expectSalvage("1: acks=1 accepted as uncommitted")
	}
}

// Broker 2 helps to commit b before it stores that it is in sync. The leader is then restored.
func TestFollowerOfALoneLeaderMayHaveCommitted(t *testing.T) {
	r := newReviewRig(t, "2")
	r.produce(plain("a", "1"))
	r.converge()
	snapshot := r.hosts[1].disk.Crash(1)
	r.cut(3, 2, 1)
	r.startUntil(hasLeader, 1)
	r.start(2)
	r.electUntil("the end of the review", func(p *meta.Partition) bool { _, reviewed := p.Review(2); return !reviewed })
	if r.storeImage(2); r.partition().UncommittedEpoch == 0 {
		t.Fatal("broker 2 is already in sync")
	}
	r.startUntil(twoInSync)
	r.produce(plain("b", "2"))
	r.cut(2, 1)
	r.hosts[1].disk = snapshot
	r.startUntil(twoInSync, 1, 3)
	r.produce(plain("c", "3"))
	r.startUntil(allInSync, 2)
	r.expectSalvage("2: b=2")
}

func TestRecordsThatARestoreBringsBackAreSetAsideAgain(t *testing.T) {
	for name, others := range map[string][]int32{"alone": nil, "with the others": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			r := newReviewRig(t, "2")
			r.commitOverALostRecord(false)
			disk := r.hosts[3].disk.Crash(1)
			r.startUntil(allInSync, 3)
			r.expectSalvage("3: b=2")
			r.pass(12 * time.Second) // a checkpoint
			r.cut(append(others, 3)...)
			r.hosts[3].disk, r.hosts[3].salvaged = disk, nil
			r.startUntil(allInSync, append(others, 3)...)
			r.expect("a=1", "c=3")
			r.expectSalvage("3: b=2")
		})
	}
}

// Broker 2 was down or has a new log, so only the restored broker 3 says that b was not committed.
func TestLaggingOrRefilledReplicaIsNoWitness(t *testing.T) {
	for _, refilled := range []bool{false, true} {
		r := newReviewRig(t, "2")
		r.produce(plain("a", "1"))
		r.converge()
		snapshot2, snapshot3 := r.hosts[2].disk.Crash(1), r.hosts[3].disk.Crash(1)
		if !refilled {
			r.cut(2)
		}
		r.produce(plain("b", "2"))
		r.storeImage(1)
		if refilled {
			r.cut(2)
			r.start(2)
			log, _ := r.partition().Log(2)
			r.commit(meta.ReportLogs{Broker: 2, BrokerEpoch: r.epochOf(2), Logs: []meta.LogReport{{Topic: r.topic().ID, LogID: log.ID, State: meta.LogLost}}})
			r.cut(2)
		}
		r.cut(1, 3)
		r.hosts[2].disk, r.hosts[3].disk = snapshot2, snapshot3
		r.startUntil(twoInSync, 2, 3)
		r.produce(plain("c", "3"))
		r.startUntil(allInSync, 1)
		r.expectSalvage("1: b=2")
	}
}

func TestReplicaThatSetTheRecordsAsideIsNoWitness(t *testing.T) {
	r := newReviewRig(t, "1")
	r.storeImage(1, 2)
	r.loseAllAndRestore(false, 3)
	r.startUntil(hasLeader, 3)
	r.produce(plain("c", "3"))
	r.startUntil(twoInSync, 2)
	r.startUntil(allInSync, 1)
	r.expectSalvage("1: b=2", "2: b=2")
}

func TestCheckpointOutweighsTwoRestoredPeers(t *testing.T) {
	r := newReviewRig(t, "2")
	r.storeImage(3)
	r.commitOverALostRecord(true)
	r.startUntil(allInSync, 3)
	r.expectSalvage("3: b=2")
}

func TestDivergenceBelowTheLeadersStartIsSetAside(t *testing.T) {
	for _, diverges := range []bool{false, true} {
		r := withElectors(newRig(t, engine.LogConfig{SegmentBytes: 4096}, nil), meta.LevelMax)
		want := []string{"3: b=2"}
		if diverges {
			r.commitOverALostRecord(true)
		} else {
			r.loseAllAndRestore(true)
			r.startUntil(twoInSync, 1, 2)
			r.produce(plain("c", "3"))
			want = nil
		}
		r.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: r.topic().ID, Leader: 3 - r.partition().Leader}}})
		r.pass(100 * time.Millisecond)
		r.produce(plain("d", strings.Repeat("4", 5000)))
		r.deleteBelow(r.produce(plain("e", "5")))
		if r.pass(12 * time.Second); len(r.leader().log.State().Epochs) != 1 {
			t.Fatalf("the leader still has the epochs %v", r.leader().log.State().Epochs)
		}
		r.startUntil(allInSync, 3)
		r.expect("e=5")
		r.expectSalvage(want...)
	}
}

func TestLeaderThatSkipsToTheRemoteEndKeepsWhatMayDiffer(t *testing.T) {
	for name, c := range map[string]struct {
		stale []int32
		want  []string
	}{
		"a prefix":      {nil, nil},
		"other records": {[]int32{1, 2}, []string{"b=2 accepted"}},
	} {
		r := withElectors(newRig(t, engine.LogConfig{}, map[string]string{"remote.storage.enable": "true"}), meta.LevelMax)
		r.loseAllAndRestore(true, c.stale...)
		r.startUntil(twoInSync, 1, 2)
		r.produce(plain("c", "3", "d", "4"))
		r.commit(meta.ChangeRemoteLog{LeaderEpoch: r.partition().LeaderEpoch, Log: meta.RemoteLog{Topic: r.topic().ID, Version: 1, End: 3}})
		r.cut(1, 2)
		r.start(3)
		r.pass(100 * time.Millisecond)
		r.electUncleanly(3)
		if r.expectStart(3); !slices.Equal(r.hosts[3].salvaged, c.want) {
			t.Errorf("%s: set aside %q, want %q", name, r.hosts[3].salvaged, c.want)
		}
	}
}

// loseAllAndRestoreAReplacedTail leaves all brokers down. 1 and 3 are eligible, but 1 has a tail where b belongs.
func (r restoreRig) loseAllAndRestoreAReplacedTail() {
	r.produce(plain("a", "1"))
	r.appendUncommitted()
	disk, stored := r.hosts[1].disk.Crash(1), r.image
	r.cut(1)
	r.produce(plain("b", "2"))
	r.startUntil(allInSync, 1)
	r.cut(2, 3, 1)
	r.hosts[1].disk, r.hosts[1].stored = disk, stored
}

func TestRestartedStaleLeaderWithADivergentTailLoses(t *testing.T) {
	r := newReviewRig(t, "2")
	r.loseAllAndRestoreAReplacedTail()
	r.startUntil(hasLeader, 1)
	r.storeImage(1)
	r.cut(1)
	r.startUntil(hasLeader, 1)
	r.startUntil(twoInSync, 2)
	r.startUntil(allInSync, 3)
	r.expect("a=1", "b=2")
}

// The stale broker restarts before its election, so nothing shows how old its log is.
func TestEligibleReplicaBreaksATie(t *testing.T) {
	r := newReviewRig(t, "2")
	r.loseAllAndRestoreAReplacedTail()
	r.storeImage(1)
	r.startUntil(hasLeader, 1)
	late := r.now + restoreSession
	r.startUntil(func(*meta.Partition) bool { return r.now > late }, 2)
	r.startUntil(allInSync, 3)
	r.expect("a=1", "b=2")
}

func TestLoneLeaderDoesNotConfirmItsEnd(t *testing.T) {
	r := newReviewRig(t, "2")
	r.produce(plain("a", "1"))
	r.pass(12 * time.Second)
	snapshot := r.hosts[2].disk.Crash(1)
	r.produce(plain("b", "2"))
	r.cut(1, 2, 3)
	r.hosts[2].disk = snapshot
	r.startUntil(hasLeader, 2)
	if err := r.await(r.leader(), Wait{Ticket: r.leader().node.Ticket()}); !errors.Is(err, ErrUnconfirmed) || r.leader().log.State().HighWatermark != 1 {
		t.Fatalf("%v at %+v", err, r.leader().log.State().Frontiers)
	}
	r.startUntil(twoInSync, 3)
	r.check(r.await(r.leader(), Wait{Ticket: r.leader().node.Ticket()}))
}

// Status tells the operator to restart the broker, so a delay that begins at each startup would never end.
func TestReplacementThatIsCorruptAtStartupIsReplacedAtOnce(t *testing.T) {
	r := newReviewRig(t, "2")
	report := func(state meta.LogState) {
		log, _ := r.partition().Log(3)
		r.commit(meta.ReportLogs{Broker: 3, BrokerEpoch: r.epochOf(3), Logs: []meta.LogReport{{Topic: r.topic().ID, LogID: log.ID, State: state}}})
	}
	earlier := r.image
	report(meta.LogLost)
	report(meta.LogMade)
	for stored, want := range map[*meta.Image]bool{earlier: false, r.image: true} {
		options := r.hosts[3].node.options
		options.Stored = stored
		n := NewNode(options)
		n.Apply(Update{Image: r.image, Topics: []Topic{{Topic: r.topic(), Log: func(int32) (*engine.Log, error) { return nil, engine.ErrCorrupt }}}})
		if state, due := n.partitions[0].diagnose(); (due && state == meta.LogLost) != want {
			t.Errorf("state %d, due %t; want a replacement: %t", state, due, want)
		}
	}
}
