package group

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const classicSessionMillis = 45_000

// joinStatic joins group "g" as a classic consumer of topic "t" with an instance id, and does not sync.
func (r *offsetsRig) joinStatic(instance, newMemberID string) *JoinAnswer {
	r.Helper()
	metadata := kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}
	joined := r.ask(&Join{GroupID: "g", InstanceID: &instance, NewMemberID: newMemberID, SessionTimeoutMillis: classicSessionMillis,
		RebalanceTimeoutMillis: 600_000, ProtocolType: "consumer", Protocols: []Protocol{{Name: "range", Metadata: metadata.AppendTo(nil)}}}).(*JoinAnswer)
	if joined.Err != nil {
		r.Fatal(joined.Err)
	}
	return joined
}

// expectCommit commits a new offset, which must be stored exactly if want is nil.
func (r *offsetsRig) expectCommit(who string, commit OffsetCommit, want error) {
	r.Helper()
	before := r.offset("g", "t")
	next := r.commit("g", "t", before+10)
	next.MemberID, next.InstanceID, next.Generation = commit.MemberID, commit.InstanceID, commit.Generation
	err := r.committed(next)
	if stored := r.offset("g", "t") != before; !errors.Is(err, want) || stored != (want == nil) {
		r.Errorf("%s: stored %t with error %v, want %v", who, stored, err, want)
	}
}

func TestReplacedStaticMemberCannotCommit(t *testing.T) {
	r, instance := newMembersRig(t, "t"), new("instance")
	old := r.joinStatic(*instance, "1")
	r.ask(&Sync{GroupID: "g", MemberID: old.MemberID, Generation: old.Generation})
	current := r.joinStatic(*instance, "2")
	generation := current.Generation
	r.expectCommit("the current process", OffsetCommit{MemberID: current.MemberID, InstanceID: instance, Generation: generation}, nil)
	r.expectCommit("the replaced process", OffsetCommit{MemberID: old.MemberID, InstanceID: instance, Generation: generation}, ErrFencedInstance)
	r.expectCommit("the replaced process without its instance id", OffsetCommit{MemberID: old.MemberID, Generation: generation}, ErrUnknownMember)
	r.expectCommit("another instance id", OffsetCommit{MemberID: current.MemberID, InstanceID: new("other"), Generation: generation}, ErrUnknownMember)
	r.expectCommit("only the instance id", OffsetCommit{InstanceID: instance, Generation: -1}, ErrFencedInstance)
	r.expectCommit("no generation", OffsetCommit{MemberID: current.MemberID, Generation: -1}, ErrIllegalGeneration)
}

// Between JoinGroup and SyncGroup a member has the new generation, but does not know which partitions it keeps.
func TestMemberWithoutItsAssignmentCommitsOnlyInATransaction(t *testing.T) {
	r := newMembersRig(t, "t")
	joined := r.joinStatic("instance", "1")
	member := OffsetCommit{MemberID: joined.MemberID, Generation: joined.Generation}
	r.expectCommit("before SyncGroup", member, ErrRebalanceInProgress)

	transactional := r.commit("g", "t", 1)
	transactional.MemberID, transactional.Generation, transactional.Transaction = member.MemberID, member.Generation, &Transaction{7, 0, 1}
	r.must(transactional)

	r.ask(&Sync{GroupID: "g", MemberID: member.MemberID, Generation: member.Generation})
	r.expectCommit("after SyncGroup", member, nil)
}

func TestCommitsKeepAClassicMemberUntilItFallsSilent(t *testing.T) {
	r := newMembersRig(t, "t")
	id, generation := r.joined("g", "consumer", "t")
	member := OffsetCommit{MemberID: id, Generation: generation}
	for range 3 {
		r.pass(classicSessionMillis - 1000)
		r.expectCommit("within the session timeout", member, nil)
	}
	r.pass(classicSessionMillis + 1000)
	r.expectCommit("after the session timeout", member, ErrUnknownMember)
	r.expectCommit("an operator", OffsetCommit{Generation: -1}, nil)
}

func TestClassicMemberOfAConsumerGroupCommitsOnlyInItsEpoch(t *testing.T) {
	r := newMembersRig(t, "t")
	r.config.Consumer = testConfig().Consumer
	r.ask(&ConsumerHeartbeat{GroupID: "g", MemberID: "modern", RebalanceTimeoutMillis: 60_000, Names: []string{"t"}, OwnedGiven: true})
	joined := r.joinStatic("instance", "1")
	r.expectCommit("its epoch", OffsetCommit{MemberID: joined.MemberID, Generation: joined.Generation}, nil)
	for _, generation := range []int32{-1, joined.Generation - 1, joined.Generation + 1} {
		r.expectCommit("another epoch", OffsetCommit{MemberID: joined.MemberID, Generation: generation}, ErrIllegalGeneration)
	}
	r.expectCommit("no member", OffsetCommit{Generation: -1}, ErrUnknownMember)
	next := r.joinStatic("instance", "2")
	r.expectCommit("a replaced process", OffsetCommit{MemberID: joined.MemberID, Generation: next.Generation}, ErrUnknownMember)
}
