package meta

import (
	"errors"
	"slices"
	"testing"
)

// partitionScene is five brokers and a partition on brokers 0, 1 and 2, with a minimum ISR of 2. Broker 0 leads.
type partitionScene struct{ *cluster }

func newPartitionScene(t *testing.T) partitionScene {
	c, spec := newReplicated(t, "aaaaa"), topic(t, "t", 1, 0)
	spec.Replicas = [][]int32{{0, 1, 2}}
	c.create(spec)
	return partitionScene{c}
}

func (s partitionScene) partition() *Partition { return &s.topic("t").Partitions[0] }

func (s partitionScene) epoch(id int32) int64 {
	b, _ := s.image.Broker(id)
	return b.Epoch
}

// outcome applies a command and returns its error or that of its first partition.
func (s partitionScene) outcome(command Command) error {
	result, err := s.apply(command)
	if applied, ok := result.(Applied); ok && err == nil && len(applied.Errors) > 0 {
		return applied.Errors[0]
	}
	return err
}

func (s partitionScene) accepts(commands ...Command) {
	s.t.Helper()
	for _, command := range commands {
		if err := s.outcome(command); err != nil {
			s.t.Fatalf("%T%+[1]v: %v", command, err)
		}
	}
}

// rejects checks that each command fails with want and changes nothing.
func (s partitionScene) rejects(want error, commands ...Command) {
	s.t.Helper()
	for _, command := range commands {
		before := s.image
		err := s.outcome(command)
		if !errors.Is(err, want) || string(AppendImage(nil, before.WithIndex(s.image.Index))) != string(AppendImage(nil, s.image)) {
			s.t.Fatalf("%T%+[1]v: %v, want %v and no change; partition %+v", command, err, want, *s.partition())
		}
	}
}

func (s partitionScene) expect(leader int32, isr, elr []int32) {
	s.t.Helper()
	sorted := func(list []int32) []int32 { return slices.Sorted(slices.Values(list)) }
	if p := s.partition(); p.Leader != leader || !slices.Equal(sorted(p.ISR), isr) || !slices.Equal(sorted(p.ELR), elr) {
		s.t.Fatalf("partition %+v, want leader %d, ISR %v and ELR %v", *p, leader, isr, elr)
	}
}

func (s partitionScene) fence(id int32) Command   { return FenceBroker{ID: id, Epoch: s.epoch(id)} }
func (s partitionScene) unfence(id int32) Command { return UnfenceBroker{ID: id, Epoch: s.epoch(id)} }

func (s partitionScene) restart(id int32, unsynced ...TopicID) Command {
	return StartBroker{ID: id, PreviousEpoch: s.epoch(id), MinISR: 2, Unsynced: unsynced}
}

// alter is the current leader's proposal of an ISR.
func (s partitionScene) alter(isr ...int32) AlterPartitions {
	p := s.partition()
	change := ISRChange{Topic: s.topic("t").ID, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch}
	for _, id := range isr {
		log, _ := p.Log(id)
		change.ISR = append(change.ISR, ISRMember{Broker: id, BrokerEpoch: s.epoch(id), LogID: log.ID})
	}
	return AlterPartitions{Broker: p.Leader, BrokerEpoch: s.epoch(p.Leader), Changes: []ISRChange{change}}
}

func (s partitionScene) elect(id int32, unclean bool) Command {
	return ElectLeaders{Elections: []Election{{Topic: s.topic("t").ID, Leader: id, Unclean: unclean}}}
}

func (s partitionScene) report(id int32, state LogState) Command {
	log, _ := s.partition().Log(id)
	return ReportLogs{Broker: id, BrokerEpoch: s.epoch(id), Logs: []LogReport{{Topic: s.topic("t").ID, LogID: log.ID, State: state}}}
}

func (s partitionScene) reassign(replicas ...int32) Command {
	return ReassignPartitions{Partitions: []Reassignment{{Topic: s.topic("t").ID, Replicas: replicas}}}
}

func TestOnlyTheCurrentLeaderChangesTheISR(t *testing.T) {
	s := newPartitionScene(t)
	follower, oldEpoch, overtaken := s.alter(0), s.alter(0), s.alter(0)
	follower.Broker, follower.BrokerEpoch = 1, s.epoch(1)
	oldEpoch.Changes[0].LeaderEpoch--
	s.rejects(ErrStalePartition, follower, oldEpoch)
	s.rejects(ErrInvalidRequest, s.alter(), s.alter(0, 0))
	s.accepts(s.alter(0, 1, 2)) // an unchanged ISR cancels the proposals on their way
	s.rejects(ErrStalePartition, overtaken)
	s.accepts(s.alter(0))
	s.expect(0, []int32{0}, []int32{1, 2})
}

func TestISRAdmitsOnlyTheReplicaThatTheLeaderSaw(t *testing.T) {
	for name, meanwhile := range map[string]func(partitionScene) Command{
		"fenced":       func(s partitionScene) Command { return s.fence(2) },
		"restarted":    func(s partitionScene) Command { return s.restart(2) },
		"log replaced": func(s partitionScene) Command { return s.report(2, LogLost) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newPartitionScene(t)
			s.accepts(s.alter(0, 1))
			proposal := s.alter(0, 1, 2)
			s.accepts(meanwhile(s))
			proposal.Changes[0].PartitionEpoch = s.partition().PartitionEpoch
			s.rejects(ErrIneligibleReplica, proposal, s.alter(0, 1, 3))
		})
	}
}

func TestCommandsOfAnEarlierProcessAreRejected(t *testing.T) {
	s := newPartitionScene(t)
	late := []Command{s.alter(0), s.fence(0), s.unfence(0), s.report(0, LogLost), s.restart(0)}
	s.accepts(s.restart(0))
	s.expect(1, []int32{1, 2}, nil)
	s.rejects(ErrStaleBroker, late...)
	s.rejects(ErrUnknownBroker, FenceBroker{ID: 9}, StartBroker{ID: 9}, StartBroker{ID: 0, PreviousEpoch: s.epoch(0), DirectoryID: [16]byte{1}})
	s.accepts(FenceBroker{ID: 1, Epoch: s.epoch(1), Stopped: true}, s.fence(1))
	s.rejects(ErrStaleBroker, s.unfence(1))

	standalone := partitionScene{newCluster(t, 1)}
	if err := standalone.outcome(standalone.fence(1)); !errors.Is(err, ErrNotClustered) {
		t.Errorf("fencing a standalone broker: %v", err)
	}
}

func TestElectionsNeedACompleteReplicaUnlessUnclean(t *testing.T) {
	s := newPartitionScene(t)
	s.accepts(s.alter(0, 1))
	s.rejects(ErrIneligibleReplica, s.elect(2, false))
	s.rejects(ErrElectionNotNeeded, s.elect(0, false), s.elect(2, true))
	s.accepts(s.elect(1, false), s.fence(0), s.fence(1))
	s.expect(NoLeader, nil, []int32{0, 1})
	s.rejects(ErrIneligibleReplica, s.elect(2, false), s.elect(0, true), s.elect(3, true))
	s.accepts(s.elect(2, true))
	s.expect(2, []int32{2}, nil)
	if p := s.partition(); p.UncleanEpoch != p.LeaderEpoch {
		t.Errorf("the election is not recorded as unclean: %+v", *p)
	}
}

func TestEligibleReplicaLeadsWhenItReturns(t *testing.T) {
	s := newPartitionScene(t)
	s.accepts(s.fence(2), s.fence(1), s.fence(0), s.unfence(2))
	s.expect(NoLeader, nil, []int32{0, 1})
	s.accepts(s.unfence(1), s.unfence(0))
	s.expect(1, []int32{1}, []int32{0})
}

func TestReplicaThatMayHaveLostUnsyncedRecordsLeadsLast(t *testing.T) {
	s := newPartitionScene(t)
	id := s.topic("t").ID
	s.accepts(s.fence(2), s.fence(1), s.fence(0), s.restart(0, id))
	s.expect(NoLeader, nil, []int32{1})
	s.accepts(s.restart(1, id))
	if p := s.partition(); p.Leader != 1 || p.UncleanEpoch != p.LeaderEpoch {
		t.Fatalf("the last copy must lead after an unclean election: %+v", *p)
	}

	s = newPartitionScene(t) // a replica that was out of sync does not lead merely because the others are gone
	s.accepts(s.change(2, MemberPromote), s.fence(2), s.fence(1), s.fence(0), JoinCluster{ID: 0, DirectoryID: [16]byte{1}, PeerAddress: "a"},
		JoinCluster{ID: 1, DirectoryID: [16]byte{1}, PeerAddress: "b"}, s.restart(2, id))
	s.expect(NoLeader, nil, nil)
}

func TestLastCopyIsNeverGivenUp(t *testing.T) {
	s := newPartitionScene(t)
	replaced := s.report(2, LogLost)
	s.accepts(replaced, s.fence(1))
	s.rejects(ErrStalePartition, replaced, s.report(3, LogLost))
	s.rejects(ErrLastCopy, s.report(0, LogUnwritable))
	s.accepts(JoinCluster{ID: 1, DirectoryID: [16]byte{1}, PeerAddress: "a", KeepLastCopies: true})
	s.expect(0, []int32{0}, nil)
	s.rejects(ErrLastCopy, s.report(0, LogLost))
	s.accepts(s.change(2, MemberPromote), s.fence(0))
	s.rejects(ErrLastCopy, JoinCluster{ID: 0, DirectoryID: [16]byte{1}, PeerAddress: "a", KeepLastCopies: true})
}

func TestReplacedNodeIsRetired(t *testing.T) {
	s := newPartitionScene(t)
	old, _ := s.image.Member(1)
	replacement := JoinCluster{ID: 1, DirectoryID: [16]byte{1}, PeerAddress: "a"}
	s.rejects(ErrDuplicateNode, replacement)
	s.rejects(ErrInvalidRequest, JoinCluster{ID: -1, PeerAddress: "a"}, JoinCluster{ID: 9})
	s.accepts(JoinCluster{ID: 1, PeerAddress: "moved"})
	s.expect(0, []int32{0, 1, 2}, nil)
	s.accepts(s.fence(1), replacement, s.fence(0))
	s.rejects(ErrDuplicateNode, JoinCluster{ID: 0, DirectoryID: [16]byte{1}, PeerAddress: "a"}) // the only voter
	s.rejects(ErrStaleBroker, s.unfence(1))
	s.rejects(ErrUnknownBroker, ChangeMember{ID: 1, Incarnation: old.Incarnation, Op: MemberPromote}, ChangeMember{ID: 9, Op: MemberRemove})
	now, _ := s.image.Member(1)
	if !s.image.Retired(1, old.Incarnation) || !s.image.Retired(9, 0) || s.image.Retired(1, now.Incarnation) || s.image.Retired(1, now.Incarnation+1) || NewImage().Retired(1, 0) {
		t.Errorf("wrong incarnations are retired; the member was %+v and is %+v", old, now)
	}
}

func (s partitionScene) change(id int32, op MemberOp) Command {
	m, _ := s.image.Member(id)
	return ChangeMember{ID: id, Incarnation: m.Incarnation, Op: op}
}

func TestMembershipChangesKeepTheQuorumAndTheReplicas(t *testing.T) {
	s := newPartitionScene(t)
	s.rejects(ErrInvalidRequest, s.change(3, MemberPromote), NominateVoters{}, NominateVoters{IDs: []int32{0, 0}}, NominateVoters{IDs: []int32{0, 1, 2, 3, 4, 5}})
	s.rejects(ErrUnknownBroker, NominateVoters{IDs: []int32{0, 1, 9}})
	s.accepts(NominateVoters{IDs: []int32{3}})
	s.rejects(ErrInvalidRequest, s.change(0, MemberDemote), s.change(3, MemberRemove), s.change(1, MemberRemove))
	s.accepts(s.change(3, MemberPromote), NominateVoters{IDs: []int32{0}})
	s.rejects(ErrInvalidRequest, s.change(3, MemberRemove), s.change(0, MemberDemote))
	s.accepts(s.fence(3), s.fence(4))
	s.rejects(ErrInvalidRequest, NominateVoters{IDs: []int32{0, 3}}, NominateVoters{IDs: []int32{0, 1, 4}})
	s.accepts(s.change(3, MemberDemote), s.change(3, MemberRemove))
}

func configureBroker(id int32, name, value string) Command {
	return AlterConfigs{Resources: []ConfigAlteration{{Scope: ConfigOfBroker, Broker: id, Changes: []ConfigChange{{Name: name, Value: value}}}}}
}

func TestMinISRIsTheHighestOfTheBrokersUnlessConfigured(t *testing.T) {
	s := newPartitionScene(t)
	expect := func(want int32) {
		t.Helper()
		if got := s.partition().MinISR; got != want {
			t.Fatalf("the minimum ISR is %d, want %d", got, want)
		}
	}
	s.accepts(configureBroker(3, "min.insync.replicas", "3"))
	expect(3)
	s.accepts(s.change(3, MemberRemove))
	expect(2)
	s.accepts(configureBroker(EveryBroker, "min.insync.replicas", "1"))
	expect(1)
}

func TestReassignmentKeepsOldReplicasUntilEnoughAreInSync(t *testing.T) {
	s := newPartitionScene(t)
	s.rejects(ErrNoReassignment, s.reassign())
	s.accepts(configureBroker(4, "cordoned.log.dirs", "*"))
	s.rejects(ErrInvalidReplicaAssignment, s.reassign(0, 0), s.reassign(0, 9), s.reassign(0, 4))
	s.accepts(s.reassign(1, 2, 3))
	s.expect(0, []int32{0, 1, 2}, nil)
	s.accepts(s.alter(0, 3))
	s.expect(0, []int32{0, 3}, nil)
	s.accepts(s.reassign()) // cancelled, but the partition depends on the new replica
	s.expect(0, []int32{0, 3}, nil)
	kept, _ := s.partition().Log(0)
	s.accepts(s.alter(0, 1, 3))
	s.expect(0, []int32{0, 1}, nil)
	s.accepts(s.reassign(0))
	if p := s.partition(); p.Reassigning() || !slices.Equal(p.Logs, []ReplicaLog{kept}) {
		t.Errorf("partition %+v, want only the log %+v", *p, kept)
	}
}

func TestLostLogIsKeptUntilItsReplacementIsInSync(t *testing.T) {
	s := newPartitionScene(t)
	current := func() ReplicaLog { log, _ := s.partition().Log(2); return log }
	s.accepts(s.report(2, LogMade))
	original := current()
	s.accepts(s.report(2, LogLost))
	partial := current()
	s.accepts(s.report(2, LogLost))
	if !original.Made || partial.Made || s.image.Tombstoned(original.ID) || !s.image.Tombstoned(partial.ID) {
		t.Fatalf("of the logs %+v and %+v, only the second may be deleted", original, partial)
	}
	s.accepts(s.alter(0, 1, 2), s.report(2, LogUnwritable))
	s.expect(0, []int32{0, 1}, nil)
	if !s.image.Tombstoned(original.ID) || s.image.Tombstoned(current().ID) {
		t.Errorf("the log %+v must replace %+v", current(), original)
	}
}
