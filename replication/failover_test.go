package replication

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/replica"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

func (r *rig) expectError(got, want error) {
	r.Helper()
	if !errors.Is(got, want) {
		r.Fatalf("error %v, want %v", got, want)
	}
}

func sequenced(sequence int32) record.Batch {
	return batchOf(record.BuilderOptions{Idempotent: true, ProducerID: 7, BaseSequence: sequence}, "k", fmt.Sprint(sequence))
}

func TestAcksAllWaitsForEveryFsyncAndTheyRunInParallel(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.produce(plain("a", "1"))
	for _, slow := range r.hosts[1:] {
		slow.disk.AddFault(crash.Fault{Kind: disk.Flush, Effect: crash.Hang})
		p := r.leader().submit(engine.Append{Batch: plain("a", "2")})
		r.pass(500 * time.Millisecond)
		for _, h := range r.hosts[1:] {
			if s := h.log.State(); p.done || s.HighWatermark > p.BaseOffset || (s.Durable > p.BaseOffset) == (h == slow) {
				t.Fatalf("fsync hangs on broker %d: acknowledged %t, broker %d is at %+v", slow.id, p.done, h.id, s.Frontiers)
			}
		}
		slow.disk.ClearFaults()
		r.check(r.result(p))
	}
}

func TestIdlePartitionIsNotStepped(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.produce(plain("a", "1"))
	r.pass(20 * time.Second)
	for _, h := range r.hosts[1:] {
		if len(h.node.timed) > 0 || h.node.metrics.ISRShrinks > 0 {
			t.Errorf("broker %d: %d timed partitions, %+v", h.id, len(h.node.timed), h.node.metrics)
		}
	}
	r.produce(plain("a", "2"))
	if r.leader().node.metrics.ISRShrinks > 0 {
		t.Error("the idle time counted as lag")
	}
}

func TestISRShrinksAndExpands(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	leader := r.leader()
	r.hosts[3].isolated = true
	r.expectError(r.result(leader.submit(engine.Append{Batch: plain("a", "1"), DeadlineMillis: r.millis() + 500})), replica.ErrTimedOut)
	r.produce(plain("a", "2"))
	r.hosts[2].isolated = true
	r.expectError(r.result(leader.submit(engine.Append{Batch: plain("a", "3")})), replica.ErrNotEnoughReplicasAfterAppend)
	r.expectError(r.result(leader.submit(engine.Append{Batch: sequenced(0)})), replica.ErrNotEnoughReplicas)
	r.check(r.result(leader.submit(engine.Append{Batch: plain("a", "4"), LeaderOnly: true})))
	if hw := leader.log.State().HighWatermark; hw != 2 || !slices.Equal(r.partition().ELR, []int32{2}) {
		t.Fatalf("high watermark %d, partition %+v", hw, r.partition())
	}
	r.hosts[2].isolated, r.hosts[3].isolated = false, false
	r.expect("a=1", "a=2", "a=3", "a=4")
	r.expectError(r.result(leader.submit(engine.Append{Batch: sequenced(1)})), replica.ErrOutOfOrderSequence)
}

func TestUncommittedISRChangesHoldTheHighWatermark(t *testing.T) {
	for _, joining := range []bool{false, true} {
		r := newRig(t, engine.LogConfig{}, nil)
		r.noQuorum = true
		if joining {
			r.cut(3)
			r.start(3)
			r.until("the proposal", func() bool { return len(r.commands) > 0 })
		}
		r.hosts[3].isolated = true
		p := r.leader().submit(engine.Append{Batch: plain("a", "1")})
		if r.pass(10 * time.Second); p.done {
			t.Fatalf("joining %t: acknowledged without a replica that may be in the ISR", joining)
		}
		r.cut(3) // the addition is now rejected
		r.noQuorum = false
		r.check(r.result(p))
	}
}

func TestDeposedLeaderConfirmsNothingAndTruncates(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	old := r.leader()
	r.produce(sequenced(0))
	r.hosts[3].isolated = true
	r.check(r.await(old, Wait{Ticket: old.node.Ticket()}))
	r.hosts[3].isolated, old.isolated = false, true
	lost := old.submit(engine.Append{Batch: sequenced(1)})
	r.fence(1)
	r.produce(plain("new", "leader"))
	r.expectError(r.await(old, Wait{Ticket: old.node.Ticket()}), ErrUnconfirmed)
	if offset := r.produce(sequenced(0)); offset != 0 {
		t.Fatalf("the retry got offset %d", offset)
	}
	old.isolated = false
	r.commit(meta.UnfenceBroker{ID: 1, Epoch: r.epochOf(1)})
	r.expectError(r.result(lost), replica.ErrNotLeader)
	r.converge()
	r.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: r.topic().ID, Leader: 1}}})
	r.produce(sequenced(1)) // no duplicate: the truncation has removed it from the producer state
	r.expect("k=0", "new=leader", "k=1")
}

func TestLeaderWithoutQuorumServesWhileItsISRHolds(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.noQuorum, r.leader().leaseLost = true, true
	r.produce(plain("a", "1"))
	r.check(r.await(r.leader(), Wait{Ticket: r.leader().node.Ticket()}))
	r.hosts[3].isolated = true
	r.expectError(r.result(r.leader().submit(engine.Append{Batch: plain("a", "2")})), replica.ErrNotLeader)
	r.expectError(r.result(r.leader().submit(engine.Append{Batch: plain("a", "rejected")})), replica.ErrNotLeader)
	r.hosts[3].isolated = false
	r.converge()
	r.produce(plain("a", "3"))
	r.expect("a=1", "a=2", "a=3")
	if usage := r.hosts[3].log.Usage(); usage.Records != 0 || usage.StoredBytes == 0 {
		t.Errorf("a follower's usage is %+v", usage)
	}
}

func TestOldDuplicateWaitsForTheHighWatermark(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.hosts[3].isolated = true
	for sequence := range int32(6) {
		r.leader().submit(engine.Append{Batch: sequenced(sequence)})
	}
	retry := r.leader().submit(engine.Append{Batch: sequenced(0)})
	if r.pass(time.Second); retry.done {
		t.Fatalf("responded %v before the original was committed", retry.Err)
	}
	r.expectError(r.result(retry), replica.ErrDuplicateSequence)
}

func TestLoneReplicaServesWhatWasCommitted(t *testing.T) {
	r := newRestoreRig(t)
	r.produce(plain("a", "1"))
	r.pass(6 * time.Second) // a checkpoint
	r.cut(2, 3)
	r.check(r.result(r.leader().submit(engine.Append{Batch: plain("a", "2"), LeaderOnly: true})))
	r.cut(1)
	r.startUntil(hasLeader, 1)
	r.pass(time.Second)
	if got := r.records(r.leader()); !slices.Equal(got, []string{"a=1"}) {
		t.Fatalf("records %q", got)
	}
	r.expectError(r.await(r.leader(), Wait{Committed: true}), replica.ErrTimedOut)
	r.expectError(r.await(r.leader(), Wait{Ticket: r.leader().node.Ticket()}), ErrUnconfirmed)
}

func TestUncleanElectionRewindsBelowTheLogStart(t *testing.T) {
	for _, segmentBytes := range []int64{0, 4096} {
		r := withElectors(newRig(t, engine.LogConfig{SegmentBytes: segmentBytes}, nil), meta.LevelMax)
		r.cut(3)
		for range 4 {
			r.produce(plain("lost", strings.Repeat("x", 3000)))
		}
		r.check(r.leader().engine.AdvanceStart(t.Context(), r.leader().log.ID(), 3))
		r.pass(6 * time.Second)
		r.cut(1, 2)
		r.start(3)
		r.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: r.topic().ID, Leader: 3, Unclean: true}}})
		r.startUntil(allInSync, 1, 2)
		r.converge()
		r.produce(plain("a", "1"))
		r.expect("a=1")
	}
}

func TestRandomFaultsLoseNothing(t *testing.T) {
	for seed := range uint64(testenv.Volume(4, 300)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := withElectors(newRig(t, engine.LogConfig{SegmentBytes: 64 << 10}, nil), meta.LevelMax)
			random := rand.New(rand.NewPCG(seed, 1))
			var all []*produced
			for range 3000 {
				switch h, draw := r.hosts[1+random.IntN(3)], random.IntN(200); {
				case h.node == nil && draw < 10:
					r.start(h.id)
				case h.node == nil:
				case draw == 0:
					r.cut(h.id)
				case draw == 1 || h.isolated && draw < 10:
					h.isolated = !h.isolated
				case draw == 2:
					r.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: r.topic().ID, Leader: h.id}}})
				case draw > 100:
					all = append(all, h.submit(engine.Append{Batch: plain(fmt.Sprint(len(all)), strings.Repeat("x", random.IntN(3000)))}))
				}
				r.survey()
				r.turn()
			}
			for _, h := range r.hosts[1:] {
				if h.isolated = false; h.node == nil {
					r.start(h.id)
				}
			}
			r.pass(time.Second)
			r.startUntil(allInSync)
			r.converge()
			records := r.records(r.leader())
			for i, p := range all {
				if r.result(p) == nil && !strings.HasPrefix(records[p.BaseOffset], fmt.Sprint(i, "=")) {
					t.Fatalf("record %d was acknowledged at offset %d and is not there", i, p.BaseOffset)
				}
			}
			if len(records) == 0 {
				t.Fatal("nothing was committed")
			}
		})
	}
}
