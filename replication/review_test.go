package replication

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication/salvage"
)

// setAside stands in for the salvage store of a host.
func (r *rig) setAside(h *host) SetAside {
	return func(log *engine.Log, request salvage.Request, done func(func(), error)) {
		if h.noRoom {
			done(nil, salvage.ErrUnavailable)
			return
		}
		before := len(h.salvaged)
		var copyFrom func(offset int64, err error)
		copyFrom = func(offset int64, err error) {
			if err != nil || offset >= log.State().Next {
				done(func() { h.salvaged = h.salvaged[:before] }, err)
				return
			}
			part := engine.ReadPart{Log: log, Offset: offset, BytesMax: 1 << 20, Bound: engine.BoundNext}
			h.engine.Read(&engine.Read{Parts: []engine.ReadPart{part}, BytesMax: 1 << 20, Done: func(read *engine.Read) {
				defer read.Release()
				for batch := range batches(slices.Concat(read.Parts[0].Batches...)) {
					h.noteSalvaged(batch, request)
					offset = batch.LastOffset() + 1
				}
				copyFrom(offset, read.Parts[0].Err)
			}})
		}
		copyFrom(max(request.From, log.State().Start), nil)
	}
}

func (h *host) noteSalvaged(batch record.Batch, request salvage.Request) {
	var reader record.Reader
	defer reader.Close()
	for reader.Reset(batch); reader.Next(); {
		text := fmt.Sprintf("%s=%s", reader.Record().Key, reader.Record().Value)
		if request.Accepted {
			text += " accepted"
		}
		if request.Reason == salvage.ReasonUncommitted {
			text += " as uncommitted"
		}
		if request.Reason == salvage.ReasonUnreplicated {
			text += " as unreplicated"
		}
		h.salvaged = append(h.salvaged, text)
	}
}

func newReviewRig(t *testing.T, minISR string) restoreRig {
	return withElectors(newRig(t, engine.LogConfig{}, map[string]string{"min.insync.replicas": minISR}), meta.LevelMax)
}

func (r restoreRig) startUntil(done func(*meta.Partition) bool, ids ...int32) {
	r.Helper()
	for _, id := range ids {
		r.start(id)
	}
	r.electUntil(fmt.Sprint("the return of ", ids), done)
	r.pass(100 * time.Millisecond)
}

func (r restoreRig) produceLeaderOnly(key, value string) {
	r.Helper()
	r.check(r.result(r.leader().submit(engine.Append{Batch: plain(key, value), LeaderOnly: true})))
}

// expectSalvage checks all that was set aside, as "broker: key=value".
func (r restoreRig) expectSalvage(want ...string) {
	r.Helper()
	var got []string
	for _, h := range r.hosts[1:] {
		for _, text := range h.salvaged {
			got = append(got, fmt.Sprint(h.id, ": ", text))
		}
	}
	if p := r.partition(); !slices.Equal(got, want) || len(p.Reviews)+len(p.Disputes) > 0 {
		r.Fatalf("set aside %q, want %q; %+v", got, want, *p)
	}
}

// appendUncommitted gives the leader a record that no follower gets.
func (r restoreRig) appendUncommitted() {
	r.leader().isolated = true
	r.leader().submit(engine.Append{Batch: plain("never", "acknowledged")})
	r.pass(100 * time.Millisecond)
}

func (r restoreRig) electUncleanly(leader int32) {
	r.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: r.topic().ID, Leader: leader, Unclean: true}}})
}

func isDisputed(p *meta.Partition) bool { return p.Disputed() }

func TestUncheckpointedRecordsBeatWritesToALoneStaleLeader(t *testing.T) {
	for _, order := range [][]int32{{1, 3}, {3, 1}} {
		for restarts := range 3 {
			r := newReviewRig(t, "2")
			r.loseAllAndRestore(false, 2)
			r.startUntil(hasLeader, 2)
			r.produceLeaderOnly("acks", "1")
			for range restarts {
				r.cut(2)
				r.startUntil(hasLeader, 2)
			}
			r.startUntil(twoInSync, order[0])
			r.startUntil(allInSync, order[1])
			r.expect("a=1", "b=2")
			r.expectSalvage("2: acks=1")
		}
	}
}

func TestStaleLeaderThatIsDownAtTheTakeoverSetsItsWritesAside(t *testing.T) {
	r := newReviewRig(t, "2")
	r.loseAllAndRestore(false, 2)
	r.startUntil(hasLeader, 2)
	r.produceLeaderOnly("acks", "1")
	r.cut(2)
	r.startUntil(hasLeader, 3)
	r.startUntil(allInSync, 2, 1)
	r.expect("a=1", "b=2")
	r.expectSalvage("2: acks=1")
}

// The snapshot has a tail that a later leader replaced, and the first replica to return is not eligible.
func TestLoneStaleLeaderWithADivergentTailLoses(t *testing.T) {
	r := newReviewRig(t, "2")
	r.produce(plain("a", "1"))
	r.appendUncommitted()
	disk, stored := r.hosts[1].disk.Crash(1), r.image
	r.cut(1)
	r.produce(plain("b", "2"))
	r.startUntil(allInSync, 1)
	r.cut(2, 3, 1)
	r.hosts[1].disk, r.hosts[1].stored = disk, stored
	r.startUntil(hasLeader, 1)
	r.produceLeaderOnly("acks", "1")
	r.startUntil(twoInSync, 2)
	r.startUntil(allInSync, 3)
	r.expect("a=1", "b=2")
	r.expectSalvage("1: never=acknowledged", "1: acks=1")
}

func TestNoReplicaJoinsAStaleLeaderWhileAnotherIsStarting(t *testing.T) {
	r := newReviewRig(t, "2")
	r.loseAllAndRestore(false, 1, 2)
	r.startUntil(hasLeader, 2)
	r.produceLeaderOnly("acks", "1")
	r.start(3)
	r.hosts[3].isolated = true
	late := r.now + restoreSession
	r.startUntil(func(*meta.Partition) bool { return r.now > late }, 1)
	r.hosts[3].isolated = false
	r.startUntil(allInSync)
	r.expect("a=1", "b=2")
}

func TestWritesToALoneCompleteLeaderSurvive(t *testing.T) {
	r := newReviewRig(t, "2")
	r.loseAllAndRestore(false)
	r.startUntil(hasLeader, 3)
	r.produceLeaderOnly("acks", "1")
	r.cut(3)
	r.startUntil(allInSync, 1, 2, 3)
	r.expect("a=1", "b=2", "acks=1")
	r.expectSalvage()
}

// The ISR has reached its minimum, so only the leader knows that its write is not committed.
func TestWriteThatAStaleLeaderCouldNotCommitLoses(t *testing.T) {
	r := newReviewRig(t, "2")
	r.loseAllAndRestore(false, 1, 2)
	r.startUntil(twoInSync, 1, 2)
	stale := r.partition().Leader
	r.hosts[3-stale].deaf = true
	r.produceLeaderOnly("acks", "1")
	r.startUntil(func(p *meta.Partition) bool { return p.Leader == 3 }, 3)
	r.hosts[3-stale].deaf = false
	r.startUntil(allInSync)
	r.expect("a=1", "b=2")
	r.expectSalvage(fmt.Sprint(stale, ": acks=1"))
}

func TestLastISRMemberReturnsFromASnapshot(t *testing.T) {
	r := newReviewRig(t, "1")
	r.loseAllAndRestore(false, 3)
	r.startUntil(hasLeader, 3)
	r.startUntil(allInSync, 1, 2)
	r.expect("a=1", "b=2")
	r.expectSalvage()

	r = newReviewRig(t, "1")
	r.loseAllAndRestore(false, 3)
	r.startUntil(hasLeader, 3)
	r.produce(plain("c", "3"))
	r.cut(3)
	r.startUntil(allInSync, 1, 2, 3)
	r.expect("a=1", "c=3")
	r.expectSalvage("1: b=2", "2: b=2")
}

// commitOverALostRecord leaves broker 3 down with the only copy of b, and the others running with c at its offset.
func (r restoreRig) commitOverALostRecord(checkpointed bool) {
	r.loseAllAndRestore(checkpointed, 1, 2)
	r.startUntil(twoInSync, 1, 2)
	r.produce(plain("c", "3"))
}

func TestTwoCommittedHistoriesAreBothKept(t *testing.T) {
	for _, checkpointed := range []bool{false, true} {
		r := newReviewRig(t, "2")
		r.commitOverALostRecord(checkpointed)
		r.startUntil(allInSync, 3)
		r.expect("a=1", "c=3")
		r.expectSalvage("3: b=2")
	}
}

func TestLoserOfAnElectionSetsItsRecordsAside(t *testing.T) {
	r := newReviewRig(t, "2")
	r.commitOverALostRecord(false)
	r.cut(1, 2)
	r.startUntil(allInSync, 1, 2, 3)
	r.expect("a=1", "c=3")
	r.expectSalvage("3: b=2")
}

func TestReplicaThatCannotSetAsideStaysDisputed(t *testing.T) {
	r := newReviewRig(t, "2")
	r.commitOverALostRecord(false)
	r.hosts[3].noRoom = true
	r.startUntil(isDisputed, 3)
	if end := r.hosts[3].log.State().Next; end != 2 || !slices.Equal(r.partition().Disputes, []meta.Dispute{{Broker: 3, From: 1, To: 2}}) {
		t.Fatalf("broker 3 ends at %d: %+v", end, *r.partition())
	}
	r.electUncleanly(r.partition().Leader)
	r.hosts[3].noRoom = false
	r.startUntil(allInSync)
	r.expectSalvage("3: b=2 accepted")
}

// An older release has elected a restored replica in the absence of broker 3, which has the only copy of b.
func TestUncomparedReplicaIsReviewedAfterTheRaise(t *testing.T) {
	r := withElectors(newRigAt(t, meta.LevelRecovery, engine.LogConfig{}, nil), meta.LevelRecovery)
	r.loseAllAndRestore(false, 1, 2)
	r.start(1)
	r.start(2)
	r.commit(meta.ApplySurvey{Verdicts: []meta.Verdict{{
		Topic: r.topic().ID, PartitionEpoch: r.partition().PartitionEpoch, Op: meta.VerdictElect, Broker: 2, BrokerEpoch: r.epochOf(2),
		LeaderEpoch: r.partition().LeaderEpoch + epochSkipMin, Uncompared: []int32{3},
	}}})
	r.commit(meta.RaiseLevel{Level: meta.LevelFloor})
	if _, reviewed := r.partition().Review(3); !reviewed {
		t.Fatalf("%+v", *r.partition())
	}
	r.startUntil(twoInSync)
	r.produce(plain("c", "3"))
	r.startUntil(allInSync, 3)
	r.expect("a=1", "c=3")
	r.expectSalvage("3: b=2")
}

func TestUncleanElectionSetsAsideWithConsent(t *testing.T) {
	r := newReviewRig(t, "2")
	r.loseAllAndRestore(false, 1)
	r.start(1)
	r.electUncleanly(1)
	r.startUntil(allInSync, 2, 3)
	r.expect("a=1")
	r.expectSalvage("2: b=2 accepted", "3: b=2 accepted")
}

func TestOrdinaryRestartsSetNothingAside(t *testing.T) {
	for name, c := range map[string]struct {
		run  func(restoreRig)
		want []string
	}{
		"a failover": {func(r restoreRig) {
			r.cut(1)
			r.produce(plain("c", "3"))
			r.startUntil(allInSync, 1)
		}, []string{"a=1", "c=3"}},
		"all are killed, and the leader is a little late": {func(r restoreRig) {
			r.cut(1, 2, 3)
			late := r.now + restoreSession/5
			r.startUntil(func(*meta.Partition) bool { return r.now > late }, 2, 3)
			if hasLeader(r.partition()) {
				r.produce(plain("c", "3"))
			}
			r.startUntil(allInSync, 1)
		}, []string{"a=1", "never=acknowledged"}},
		"all are killed after a failover": {func(r restoreRig) {
			r.cut(1)
			r.produce(plain("c", "3"))
			r.cut(2, 3)
			r.startUntil(allInSync, 1, 2, 3)
		}, []string{"a=1", "c=3"}},
		"the first leader also misses the comparison": {func(r restoreRig) {
			r.cut(1)
			r.produce(plain("c", "3"))
			r.cut(2, 3)
			r.startUntil(twoInSync, 2, 3)
			r.produce(plain("d", "4"))
			r.startUntil(allInSync, 1)
		}, []string{"a=1", "c=3", "d=4"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := withElectors(newRig(t, engine.LogConfig{}, nil), meta.LevelMax)
			r.produce(plain("a", "1"))
			r.hosts[1].stored = r.image
			r.appendUncommitted()
			c.run(r)
			if r.expect(c.want...); slices.Contains(c.want, "d=4") { // it looks like a replica that was restored after its review
				r.expectSalvage("1: never=acknowledged accepted as uncommitted")
				return
			}
			r.expectSalvage()
		})
	}
}

func TestLongestRelaxedLogLeads(t *testing.T) {
	for _, order := range [][]int32{{1, 2, 3}, {3, 1, 2}} {
		r := withElectors(newRig(t, engine.LogConfig{FlushMessages: 1000}, nil), meta.LevelMax)
		r.loseAllAndRestore(true, 3)
		before := r.now
		if r.startUntil(twoInSync, order[:2]...); r.now-before > restoreSession {
			t.Errorf("order %v: no leader for %v", order, r.now-before)
		}
		r.startUntil(allInSync, order[2])
		r.expect("a=1", "b=2")
		r.expectSalvage()
	}
}

// Metadata from a snapshot issues an epoch again, and both histories have a record at the same offset under it.
func TestRestoredMetadataForgetsTheElectionThatAReplicaMissed(t *testing.T) {
	for _, late := range []bool{false, true} {
		r := newReviewRig(t, "2")
		r.loseAllAndRestore(false, 1, 2)
		snapshot := r.image
		r.startUntil(twoInSync, 1, 2)
		r.produce(plain("c", "3"))
		r.cut(1, 2)
		r.image = snapshot
		if late {
			r.startUntil(twoInSync, 1, 2)
			r.startUntil(allInSync, 3)
		} else {
			r.startUntil(allInSync, 1, 2, 3)
		}
		r.expect("a=1", "c=3")
		r.expectSalvage("3: b=2")
	}
}

func TestRestoredMetadataForgetsAnUncleanElection(t *testing.T) {
	r := newReviewRig(t, "1")
	r.produce(plain("a", "1"))
	r.converge()
	r.cut(1, 2)
	r.pass(100 * time.Millisecond)
	r.produce(plain("b", "2"))
	r.cut(3)
	snapshot := r.image
	r.start(1)
	r.start(2)
	r.pass(100 * time.Millisecond)
	r.electUncleanly(1)
	r.startUntil(twoInSync)
	r.produce(plain("c", "3"))
	r.pass(10 * time.Second)
	r.cut(1, 2)
	r.image = snapshot
	r.storeImage(1, 2, 3)
	r.startUntil(allInSync, 1, 2, 3)
	r.expect("a=1", "c=3")
	r.expectSalvage("3: b=2")
}

// Broker 3 commits b under an epoch in which nothing is written, so the epoch of x proves nothing.
func TestRestoredMetadataForgetsTheElectionOfAnOlderTail(t *testing.T) {
	r := newReviewRig(t, "2")
	r.produce(plain("a", "1"))
	r.converge()
	disk, stored := r.hosts[1].disk.Crash(1), r.image
	r.hosts[2].isolated = true
	r.leader().submit(engine.Append{Batch: plain("b", "2")})
	r.pass(100 * time.Millisecond)
	r.hosts[3].isolated = true
	r.cut(1)
	r.pass(20 * time.Millisecond)
	r.hosts[2].isolated = false
	r.pass(100 * time.Millisecond)
	r.hosts[2].submit(engine.Append{Batch: plain("x", "9")})
	r.pass(100 * time.Millisecond)
	r.cut(2)
	r.hosts[3].isolated = false
	r.pass(100 * time.Millisecond)
	r.startUntil(twoInSync, 1)
	r.cut(1, 3)
	snapshot := r.image
	r.hosts[1].disk, r.hosts[1].stored = disk, stored
	r.startUntil(twoInSync, 1, 2)
	r.produce(plain("c", "3"))
	r.pass(10 * time.Second)
	r.cut(1, 2)
	r.image, r.hosts[3].stored = snapshot, snapshot
	r.startUntil(allInSync, 1, 2, 3)
	r.expect("a=1", "x=9", "c=3")
	r.expectSalvage("3: b=2")
}

func TestLogThatIsNewerThanTheStoredMetadataIsDoubted(t *testing.T) {
	for _, restored := range []bool{false, true} {
		r := newReviewRig(t, "2")
		r.produce(plain("a", "1"))
		r.cut(3, 1, 2)
		stored := r.image
		r.startUntil(allInSync, 1, 2, 3)
		r.produce(plain("b", "2"))
		if r.cut(1, 2, 3); !restored {
			stored = r.image
		}
		r.hosts[3].stored = stored
		r.start(3)
		if r.pass(100 * time.Millisecond); (len(r.hosts[3].doubted) > 0) != restored {
			t.Errorf("restored %v, doubted %v", restored, r.hosts[3].doubted)
		}
	}
}

func TestRepeatedEpochIsDetected(t *testing.T) {
	for _, committed := range []bool{false, true} {
		r := newReviewRig(t, "2")
		r.produce(plain("a", "1"))
		r.converge()
		r.cut(3, 1, 2)
		snapshot, disk1, disk2 := r.image, r.hosts[1].disk.Crash(1), r.hosts[2].disk.Crash(1)
		r.startUntil(allInSync, 1, 2, 3)
		r.produce(plain("b", "2"))
		r.converge()
		lostEpoch := r.partition().LeaderEpoch
		r.cut(1, 2, 3)
		r.image, r.hosts[1].disk = snapshot, disk1
		r.electors[0] = NewElector(1, restoreSession, rand.New(rand.NewPCG(1, 1)))
		if committed {
			r.hosts[2].disk = disk2
			r.startUntil(twoInSync, 1, 2)
		} else {
			r.startUntil(hasLeader, 1)
		}
		if r.produceLeaderOnly("c", "3"); r.partition().LeaderEpoch != lostEpoch {
			t.Fatalf("epoch %d does not repeat %d", r.partition().LeaderEpoch, lostEpoch)
		}
		if r.pass(time.Second); committed {
			r.startUntil(allInSync, 3)
			r.expect("a=1", "c=3")
			r.expectSalvage("3: b=2")
			continue
		}
		r.startUntil(twoInSync, 3)
		r.startUntil(allInSync, 2)
		r.expect("a=1", "b=2")
		r.expectSalvage("1: c=3")
	}
}

func (r restoreRig) deleteBelow(offset int64) {
	deletion := meta.Deletion{Offset: offset, Epoch: r.topic().Partitions[0].LeaderEpoch}
	r.commit(meta.RecordDeletion{Partitions: []meta.PartitionDeletion{{Topic: r.topic().ID, Deletion: deletion}}})
	r.pass(time.Second)
}

func (r restoreRig) expectStart(offset int64) {
	r.Helper()
	r.until(fmt.Sprint("start offset ", offset), func() bool { return r.leader().log.State().Start == offset })
}

func TestLongerLogWinsAndRepeatsTheDeletion(t *testing.T) {
	r := newReviewRig(t, "2")
	r.produce(plain("old", "0"))
	r.pass(12 * time.Second)
	r.loseAllAndRestore(false, 2)
	r.startUntil(hasLeader, 2)
	r.deleteBelow(1)
	r.startUntil(allInSync, 1, 3)
	r.expectStart(1)
	r.expect("a=1", "b=2")
}

func TestRestoredLeaderRepeatsADeletion(t *testing.T) {
	r := newReviewRig(t, "1")
	r.produce(plain("a", "1"))
	r.produce(plain("b", "2"))
	r.converge()
	snapshot := r.hosts[3].disk.Crash(1)
	r.deleteBelow(1)
	r.cut(1, 2, 3)
	r.hosts[3].disk = snapshot
	r.startUntil(hasLeader, 3)
	r.startUntil(allInSync, 1, 2)
	r.expectStart(1)
	r.expect("b=2")
}

func TestReplicaThatDeletedLessLeads(t *testing.T) {
	r := newReviewRig(t, "2")
	c := comparison{r.image, &meta.Partition{Replicas: []int32{1, 2}, ELR: []int32{1, 2}}, []*LogSummary{summaryOf(1, 9, 9, 0, 0).from(5), summaryOf(2, 9, 9, 0, 0)}}
	if best, _ := c.best(); best.Broker != 2 {
		t.Errorf("broker %d leads", best.Broker)
	}
}

func TestRestoredLeaderKeepsWhatOnlyRetentionDeletedElsewhere(t *testing.T) {
	r := newReviewRig(t, "1")
	r.produce(plain("a", "1"))
	r.produce(plain("b", "2"))
	r.converge()
	snapshot := r.hosts[3].disk.Crash(1)
	r.leader().engine.StartAdvance(r.leader().log, 1, r.check)
	r.pass(time.Second)
	r.cut(1, 2, 3)
	r.hosts[3].disk = snapshot
	r.startUntil(hasLeader, 3)
	r.startUntil(allInSync, 1, 2)
	r.pass(time.Second)
	if start := r.hosts[3].log.State().Start; start != 0 {
		t.Errorf("the leader starts at %d", start)
	}
}

func TestMoreReadableCopyLeads(t *testing.T) {
	r := newReviewRig(t, "2")
	damaged := summaryOf(1, 9, 9, 0, 0)
	damaged.Unreadable = 4
	for want, other := range map[int32]*LogSummary{2: summaryOf(2, 5, 9, 0, 0), 1: summaryOf(2, 5, 8, 0, 0)} {
		c := comparison{r.image, &meta.Partition{Replicas: []int32{1, 2}, ELR: []int32{1}}, []*LogSummary{damaged, other}}
		if best, _ := c.best(); best.Broker != want {
			t.Errorf("broker %d wins against %+v", best.Broker, *other)
		}
	}
}

// All three take part in the election, but broker 3 does so with a snapshot in place of its disk.
func TestDiskThatReturnsAfterAnElectionIsCompared(t *testing.T) {
	r := withElectors(newRig(t, engine.LogConfig{}, map[string]string{"min.insync.replicas": "2"}), meta.LevelMax)
	disk := r.hosts[3].disk
	r.loseAllAndRestore(false, 1, 2, 3)
	r.startUntil(allInSync, 1, 2, 3)
	r.cut(3)
	r.hosts[3].disk = disk.Crash(1)
	r.startUntil(allInSync, 3)
	r.expect("a=1", "b=2")
	r.expectSalvage()
}
