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
	"ringlog/engine/replica"
	"ringlog/meta"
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
	r.expectError(r.await(h, Wait{Ticket: h.node.Ticket(), Timeout: 100 * time.Millisecond}), ErrUnconfirmed)
	h.disk.ClearFaults()
	r.expect("a=0")
}

func TestFormerLeaderAcknowledgesNothing(t *testing.T) {
	for name, change := range map[string]func(*rig){
		"leadership moved": func(r *rig) { r.elect(2) },
		"no leader":        func(r *rig) { r.fence(2); r.fence(3); r.fence(1) },
		"replica removed":  func(r *rig) { r.reassignTo(2, 3) },
		"sole and fenced":  func(r *rig) { r.reassignTo(1); r.fence(1) },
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
			r.expectError(r.result(h.submit(engine.Append{Batch: plain("a", "1"), LeaderOnly: true})), replica.ErrNotLeader)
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

func TestReplacementThatFailsTooIsNotDiscardedAtOnce(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	h := r.hosts[3]
	r.failToOpen(h, engine.ErrCorrupt)
	replacement, _ := r.partition().Log(3)
	r.failToOpen(h, engine.ErrCorrupt)
	if log, _ := r.partition().Log(3); log.ID != replacement.ID || log.Previous == (meta.LogID{}) {
		t.Fatalf("the log is %+v, want %+v", log, replacement)
	}
	r.now += faultRetry
	r.until("the second replacement", func() bool { log, _ := r.partition().Log(3); return log.ID != replacement.ID })
}

// A broker silently recreates a missing log unless the metadata says that it was made.
func TestNothingIsCommittedOnALogThatIsNotRecordedAsMade(t *testing.T) {
	for _, c := range []struct {
		replicas []int32
		unmade   int32
	}{{[]int32{1}, 1}, {[]int32{1, 2, 3}, 1}, {[]int32{1, 2, 3}, 3}} {
		r := newRig(t, engine.LogConfig{}, nil)
		for _, h := range r.hosts[1:] {
			r.deleteTopicOn(h)
		}
		r.commit(meta.DeleteTopics{IDs: []meta.TopicID{r.topic().ID}})
		r.commit(meta.CreateTopics{Topics: []meta.NewTopic{{Name: "t", ID: meta.TopicID{1}, LogIDs: []meta.LogID{{1}}, Replicas: [][]int32{c.replicas}}}})
		r.noQuorum = true
		r.turn()
		for _, id := range c.replicas {
			if id != c.unmade {
				r.reportLog(id, meta.LogMade)
			}
		}
		r.appendOnLeader("1")
		r.expectHighWatermark(0)
		r.noQuorum = false
		r.expectHighWatermark(1)
	}
}

func (r *rig) reportLog(id int32, state meta.LogState) {
	log, _ := r.partition().Log(id)
	r.commit(meta.ReportLogs{Broker: id, BrokerEpoch: r.epochOf(id), Logs: []meta.LogReport{{Topic: r.topic().ID, LogID: log.ID, State: state}}})
}

func TestNewLeaderConfirmsNothingBeforeItKnowsWhereItsEpochStarts(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.cut(3)
	r.produce(plain("a", "1"))
	r.cut(1) // before broker 2 learns the high watermark
	h := r.hosts[2]
	h.node.Apply(Update{Image: r.image, Settings: r.settings, Topics: []Topic{{Topic: r.topic(), Log: func(int32) (*engine.Log, error) { return h.log, nil }}}})
	r.expectError(r.await(h, Wait{Ticket: h.node.Ticket()}), ErrUnconfirmed)
}

// The former leader's shard appends a last batch while the broker begins to follow.
func TestFormerLeadersLastBatchDoesNotCountAsACopy(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	old := r.leader()
	r.produce(plain("a", "0"))
	r.isolateOnly(1)
	r.elect(2)
	r.appendOnLeader("kept")
	old.submit(engine.Append{Batch: plain("a", "lost")})
	r.isolateOnly()
	r.turn()
	r.isolateOnly(1) // the batch is stored before the leader responds
	r.pass(100 * time.Millisecond)
	r.isolateOnly()
	r.until("the commit", func() bool { return r.leader().log.State().HighWatermark == 2 })
	if epoch := old.log.State().Epochs.Last(); epoch != r.partition().LeaderEpoch {
		t.Fatalf("committed while broker 1 has a record of epoch %d instead", epoch)
	}
	r.expect("a=0", "a=kept")
}

func TestFollowerBehindTieredStorageStillCopiesTheLeadersLog(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, map[string]string{"remote.storage.enable": "true"})
	r.cut(3)
	r.produce(plain("a", "1"))
	r.commit(meta.ChangeRemoteLog{LeaderEpoch: r.partition().LeaderEpoch, Log: meta.RemoteLog{Topic: r.topic().ID, Version: 1, End: 1}})
	r.start(3)
	r.expect("a=1")
}
