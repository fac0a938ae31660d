package replication

import (
	"errors"
	"slices"
	"syscall"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/meta"
	"ringlog/replica"
)

func (r *rig) reassignTo(replicas ...int32) {
	r.commit(meta.ReassignPartitions{Partitions: []meta.Reassignment{{Topic: r.topic().ID, Replicas: replicas}}})
}

func (r *rig) deleteTopicOn(h *host) {
	h.node.Apply(Update{Image: r.image, Settings: r.settings, Deleted: []*meta.Topic{r.topic()}})
}

// isolateOnly isolates the given brokers and reconnects the others.
func (r *rig) isolateOnly(ids ...int32) {
	for _, h := range r.hosts[1:] {
		h.isolated = slices.Contains(ids, h.id)
	}
}

// divergeAtOffsetOne leaves brokers 1 and 2 with a record of the first epoch, and broker 3 with others of the second.
func (r *rig) divergeAtOffsetOne(values ...string) {
	r.produce(plain("a", "0"))
	r.isolateOnly(3)
	r.appendOnLeader("kept")
	r.isolateOnly(1, 2)
	r.elect(3)
	r.pass(100 * time.Millisecond)
	for _, value := range values {
		r.appendOnLeader(value)
	}
	r.elect(2)
	r.isolateOnly()
}

func TestRecordsOfAnEpochThatTheLeaderNeverSawAreTruncated(t *testing.T) {
	for _, values := range [][]string{{"as long"}, {"longer", "longer"}} {
		r := newRig(t, engine.LogConfig{}, nil)
		r.divergeAtOffsetOne(values...)
		r.expect("a=0", "a=kept")
	}
}

func TestReplicaDoesNotLeadDuringItsTruncation(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.divergeAtOffsetOne("lost")
	h := r.hosts[3]
	h.disk.AddFault(crash.Fault{Kind: disk.Flush, Effect: crash.Hang})
	r.until("the truncation", func() bool { return h.node.metrics.Truncations > 0 })
	r.elect(3)
	r.pass(200 * time.Millisecond)
	if role := h.log.State().Role; role.Kind != engine.RoleFollower {
		t.Fatalf("the role during the truncation is %+v", role)
	}
	h.disk.ClearFaults()
	r.expect("a=0")
}

func TestFormerLeaderAcknowledgesNothing(t *testing.T) {
	for name, change := range map[string]func(*rig){
		"leadership moved": func(r *rig) { r.elect(2) },
		"no leader":        func(r *rig) { r.fence(2); r.fence(3); r.fence(1) },
		"replica removed":  func(r *rig) { r.reassignTo(2, 3) },
		"sole successor":   func(r *rig) { r.reassignTo(2) },
		"topic deleted":    func(r *rig) { r.deleteTopicOn(r.leader()) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, engine.LogConfig{}, nil)
			old, outcomes := r.leader(), []error(nil)
			wait := Wait{Topic: r.topic().ID, LeaderEpoch: r.partition().LeaderEpoch, Committed: true, Timeout: time.Minute}
			wait.Done = func(err error) { outcomes = append(outcomes, err) }
			r.isolateOnly(2, 3)
			waiting := old.submit(engine.Append{Batch: plain("a", "1")})
			r.pass(100 * time.Millisecond)
			old.node.Await(wait)
			change(r)
			r.pass(100 * time.Millisecond)
			r.expectError(r.result(waiting), replica.ErrNotLeader)
			r.expectError(r.result(old.submit(engine.Append{Batch: plain("a", "2"), LeaderOnly: true})), replica.ErrNotLeader)
			wait.LeaderEpoch = r.partition().LeaderEpoch
			old.node.Await(wait)
			if !slices.Equal(outcomes, []error{replica.ErrNotLeader, replica.ErrNotLeader}) {
				t.Errorf("the waits ended with %v", outcomes)
			}
		})
	}
}

func TestWaitBelongsToOneLeaderEpoch(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	var outcome error
	wait := Wait{Topic: r.topic().ID, LeaderEpoch: r.partition().LeaderEpoch, Committed: true, Done: func(err error) { outcome = err }}
	r.elect(2)
	r.elect(1)
	r.converge()
	r.leader().node.Await(wait)
	r.expectError(outcome, replica.ErrNotLeader)
	r.check(r.await(r.leader(), Wait{Committed: true}))
}

func TestSoleReplicaWaitsForNobodyUntilItGetsFollowers(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.isolateOnly(2, 3)
	r.reassignTo(1)
	r.produce(plain("a", "1"))
	r.check(r.await(r.leader(), Wait{Ticket: r.leader().node.Ticket()}))
	r.reassignTo(1, 2, 3)
	r.isolateOnly()
	r.expect("a=1")
	r.isolateOnly(3)
	r.appendOnLeader("2")
	r.expectHighWatermark(1)
}

func TestConfirmationNeedsEveryPossibleSuccessorRuledOut(t *testing.T) {
	for name, c := range map[string]struct {
		fenced, silent []int32
		leaseLost      bool
		want           error
	}{
		"one silent follower":                        {silent: []int32{3}},
		"one silent follower and no lease":           {silent: []int32{3}, leaseLost: true, want: ErrUnconfirmed},
		"a silent replica outside the ISR, no lease": {fenced: []int32{3}, silent: []int32{3}, leaseLost: true},
		"a silent follower that another could join":  {fenced: []int32{3}, silent: []int32{2, 3}, want: ErrUnconfirmed},
		"a replica that left the ISR last":           {fenced: []int32{3, 2}, silent: []int32{2, 3}},
		"a replica that left the ISR last, no lease": {fenced: []int32{3, 2}, silent: []int32{2, 3}, leaseLost: true, want: ErrUnconfirmed},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, engine.LogConfig{}, nil)
			r.isolateOnly(c.silent...)
			for _, id := range c.fenced {
				r.fence(id)
			}
			r.turn()
			r.leader().leaseLost = c.leaseLost
			r.expectError(r.await(r.leader(), Wait{Ticket: r.leader().node.Ticket(), Timeout: 200 * time.Millisecond}), c.want)
		})
	}
}

func TestDeletionWaitsForEveryReplicaThatMayLead(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.produce(plain("a", "1", "a", "2"))
	leader := r.leader()
	r.cut(3)
	r.check(leader.engine.AdvanceStart(t.Context(), leader.log.ID(), 1))
	r.check(r.await(leader, Wait{Start: 1}))
	r.cut(2) // it stays eligible
	r.check(leader.engine.AdvanceStart(t.Context(), leader.log.ID(), 2))
	r.expectError(r.await(leader, Wait{Start: 2}), replica.ErrTimedOut)
}

func TestProposedMemberHoldsTheHighWatermarkAcrossOtherMetadataChanges(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.noQuorum = true
	r.cut(3)
	r.start(3)
	r.until("the proposal", func() bool { return len(r.commands) > 0 })
	r.isolateOnly(3)
	r.appendOnLeader("1")
	r.pass(time.Second)
	r.commit(meta.AllocateProducerIDs{Broker: 1, BrokerEpoch: r.epochOf(1)})
	r.expectHighWatermark(0)
}

// failToOpen makes a broker's log unavailable, and keeps later images from reopening it.
func (r *rig) failToOpen(h *host, err error) {
	h.isolated = true
	h.node.Apply(Update{Image: r.image, Settings: r.settings, Topics: []Topic{{Topic: r.topic(), Log: func(int32) (*engine.Log, error) { return nil, err }}}})
	r.pass(time.Second)
}

func TestLogIsDiscardedOnlyIfBrokenAndCopiedElsewhere(t *testing.T) {
	const never, atOnce, later = "never", "at once", "later"
	for name, c := range map[string]struct {
		err    error
		health DiskHealth
		alone  bool // the other complete copy is on a fenced broker
		want   string
	}{
		"corrupt":                   {err: engine.ErrCorrupt, want: atOnce},
		"missing":                   {err: engine.ErrUnknownLog, want: atOnce},
		"unreadable":                {err: engine.ErrUnreadable, want: atOnce},
		"poisoned":                  {err: engine.ErrPoisoned, want: atOnce},
		"poisoned with its shard":   {err: engine.ErrPoisoned, health: DiskHealth{Failed: true}, want: never},
		"not opening":               {err: syscall.EMFILE, want: later},
		"not opening, full disk":    {err: syscall.ENOSPC, health: DiskHealth{Full: true}, want: never},
		"of a newer release":        {err: engine.ErrNewerFormat, want: never},
		"closed":                    {err: engine.ErrClosed, want: never},
		"corrupt, alone in the ISR": {err: engine.ErrCorrupt, alone: true, want: atOnce},
		"unreadable, alone":         {err: engine.ErrUnreadable, alone: true, want: never},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, engine.LogConfig{}, nil)
			if c.alone {
				r.cut(3, 2)
			}
			h, got := r.hosts[1], never
			before, _ := r.partition().Log(1)
			h.health = c.health
			r.failToOpen(h, c.err)
			for _, when := range []string{atOnce, later} {
				if log, _ := r.partition().Log(1); log.ID != before.ID && got == never {
					got = when
				}
				r.now += faultRetry
				r.pass(100 * time.Millisecond)
			}
			if leads := r.partition().Leader == 1; got != c.want || leads != (c.want == never && c.alone || errors.Is(c.err, engine.ErrClosed)) {
				t.Errorf("discarded %s, want %s; partition %+v", got, c.want, *r.partition())
			}
		})
	}
}

func TestStalledFollowerLeavesOnlyAnISRThatCanSpareIt(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	for _, h := range r.hosts[2:] {
		h.health.Stalled = true
		if r.pass(time.Second); !slices.Equal(r.partition().ISR, []int32{1, 3}) {
			t.Fatalf("after broker %d stalled: %+v", h.id, *r.partition())
		}
	}
}
