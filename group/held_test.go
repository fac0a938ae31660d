package group

import (
	"errors"
	"strings"
	"testing"
)

// checkHeld holds what the machine has counted against what there is.
func checkHeld(t interface {
	Helper()
	Fatalf(string, ...any)
}, m *Machine,
) {
	t.Helper()
	groups, offsets := 0, 0
	for _, g := range m.order {
		groups += g.bytes()
		for _, topic := range g.offsets.topics {
			for i := range topic.partitions {
				offsets += offsetHeldBytes + len(topic.partitions[i].metadata)
			}
		}
	}
	for _, txn := range m.txns {
		offsets += txnHeldBytes
		for name, pending := range txn.pending {
			offsets += txnHeldBytes + offsetHeldBytes + len(name.group) + len(pending.metadata)
		}
	}
	if m.groupBytes != groups || m.offsetBytes != offsets {
		t.Fatalf("groups take %d bytes and %d are counted; offsets %d, and %d are counted", groups, m.groupBytes, offsets, m.offsetBytes)
	}
}

// When all groups hold as much as they may, those that are there go on, with their members and their offsets, and nothing
// comes beside them; once there is room, it does.
func TestAFullBrokerGoesOnWithTheGroupsThatItHas(t *testing.T) {
	r := newMembersRig(t, "orders", "payments")
	r.config.Consumer = testConfig().Consumer
	member, generation := r.joined("readers", "consumer", "orders")
	consumer := &ConsumerHeartbeat{GroupID: "assigned", MemberID: "a", RebalanceTimeoutMillis: 60_000, Names: []string{"orders"}, OwnedGiven: true}
	if answer := r.ask(consumer).(*ConsumerHeartbeatAnswer); answer.Err != nil {
		t.Fatal(answer.Err)
	}
	byMember := func(topic, metadata string) error {
		commit := r.commit("readers", topic, 5)
		commit.MemberID, commit.Generation, commit.Topics[0].Partitions[0].Metadata = member, generation, metadata
		return r.committed(commit)
	}
	r.must(r.commit("simple", "orders", 1))
	if err := byMember("orders", "here"); err != nil {
		t.Fatal(err)
	}

	r.full = true
	for name, err := range map[string]error{
		"a member that is there commits":           byMember("orders", "there, too"),
		"a simple consumer goes on":                r.committed(r.commit("simple", "orders", 2)),
		"a heartbeat of a classic group":           r.ask(&Heartbeat{GroupID: "readers", MemberID: member, Generation: generation}).(*HeartbeatAnswer).Err,
		"a member of a consumer group joins again": r.ask(consumer).(*ConsumerHeartbeatAnswer).Err,
	} {
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, err := range map[string]error{
		"another partition":    byMember("payments", ""),
		"much metadata":        byMember("orders", strings.Repeat("x", 1000)),
		"another simple group": r.committed(r.commit("another", "orders", 2)),
	} {
		if !errors.Is(err, ErrOffsetsFull) {
			t.Errorf("%s: %v, want ErrOffsetsFull", name, err)
		}
	}
	newcomer := &Join{GroupID: "readers", NewMemberID: "2", ClientID: "late", SessionTimeoutMillis: 45_000, RebalanceTimeoutMillis: 60_000,
		ProtocolType: "consumer", Protocols: []Protocol{{Name: "range"}}, RequireMemberID: true}
	late := &ConsumerHeartbeat{GroupID: "assigned", MemberID: "b", RebalanceTimeoutMillis: 60_000, Names: []string{"orders"}, OwnedGiven: true}
	if err := r.ask(newcomer).(*JoinAnswer).Err; !errors.Is(err, ErrMembersFull) {
		t.Errorf("a member more of a classic group: %v", err)
	}
	if err := r.ask(late).(*ConsumerHeartbeatAnswer).Err; !errors.Is(err, ErrMembersFull) {
		t.Errorf("a member more of a consumer group: %v", err)
	}
	if len(r.events) == 0 || !strings.Contains(r.events[0], "memory limit reached") {
		t.Errorf("operators are not told: %v", r.events)
	}
	if r.machine.group("another") != nil {
		t.Error("a group that was refused is there")
	}

	r.full = false
	if err := r.ask(late).(*ConsumerHeartbeatAnswer).Err; err != nil {
		t.Errorf("with room again: %v", err)
	}
	r.restart()
	checkHeld(t, r.machine)
}

// What is not counted is short: a member of a classic group that named itself in two megabytes held four, for half an hour, and
// took next to nothing of what groups may hold.
func TestWhatIsNotCountedIsShort(t *testing.T) {
	r := newMembersRig(t, "orders")
	r.config.Consumer = testConfig().Consumer
	long := strings.Repeat("x", 100_000)
	join := func(instance *string, protocolType string) error {
		return r.ask(&Join{GroupID: "readers", InstanceID: instance, NewMemberID: "1", SessionTimeoutMillis: 45_000, RebalanceTimeoutMillis: 60_000,
			ProtocolType: protocolType, Protocols: []Protocol{{Name: "range"}}}).(*JoinAnswer).Err
	}
	if err := join(&long, "consumer"); !errors.Is(err, ErrInvalidRequest) {
		t.Errorf("a long instance id: %v", err)
	}
	if err := join(nil, long); !errors.Is(err, ErrInvalidRequest) {
		t.Errorf("a long type of protocol: %v", err)
	}
	for _, epoch := range []int32{JoinEpoch, LeaveEpoch} {
		beat := &ConsumerHeartbeat{GroupID: "assigned", MemberID: long[:storedTextBytesMax], Epoch: epoch, RebalanceTimeoutMillis: 60_000, Names: []string{"orders"}, OwnedGiven: true}
		if err := r.ask(beat).(*ConsumerHeartbeatAnswer).Err; err != nil {
			t.Fatal(err)
		}
	}
	if g := r.machine.group("assigned"); g != nil && len(g.activity.departed) > 0 {
		t.Error("a long id is remembered of a member that has left")
	}
}
