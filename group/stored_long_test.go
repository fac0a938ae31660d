package group

import (
	"bytes"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Requests have longer strings than records can hold. A group with such a one would make its partition unreadable for the next coordinator, and with it
// all groups that are there: whatever a client says of itself is refused, or can be read again.
func TestNoClientMakesTheLogUnreadable(t *testing.T) {
	metadata := new(kmsg.ConsumerMemberMetadata).AppendTo(nil)
	join := func(r *offsetsRig, request Join) {
		request.NewMemberID, request.SessionTimeoutMillis, request.RebalanceTimeoutMillis, request.ProtocolType = "new", 45_000, 60_000, "consumer"
		if request.Protocols == nil {
			request.Protocols = []Protocol{{Name: "range", Metadata: metadata}}
		}
		joined := r.ask(&request).(*JoinAnswer)
		r.ask(&Sync{GroupID: request.GroupID, MemberID: joined.MemberID, Generation: joined.Generation})
	}
	beat := func(r *offsetsRig, group, member string) {
		r.ask(&ConsumerHeartbeat{GroupID: group, MemberID: member, RebalanceTimeoutMillis: 60_000, Names: []string{"orders"}, OwnedGiven: true})
	}
	for name, ask := range map[string]func(r *offsetsRig, long string){
		"a commit to a group": func(r *offsetsRig, long string) { r.ask(r.commit(long, "orders", 1)) },
		"a commit with metadata that expires": func(r *offsetsRig, long string) {
			commit := r.commit("g", "orders", 1)
			commit.RetentionMillis, commit.Topics[0].Partitions[0].Metadata = day, long
			r.ask(commit)
		},
		"a join to a group":             func(r *offsetsRig, long string) { join(r, Join{GroupID: long}) },
		"a join of a client":            func(r *offsetsRig, long string) { join(r, Join{GroupID: "g", ClientID: long}) },
		"a join with a protocol":        func(r *offsetsRig, long string) { join(r, Join{GroupID: "g", Protocols: []Protocol{{long, metadata}}}) },
		"a heartbeat to a group":        func(r *offsetsRig, long string) { beat(r, long, "m") },
		"a heartbeat of a member":       func(r *offsetsRig, long string) { beat(r, "g", long) },
		"a join of a member beside one": func(r *offsetsRig, long string) { beat(r, "g", "m"); join(r, Join{GroupID: "g", MemberID: long}) },
	} {
		t.Run(name, func(t *testing.T) {
			for _, length := range []int{1<<15 - 1, 1 << 15, 1<<16 + 10} {
				r := newMembersRig(t, "orders")
				r.config.OffsetMetadataBytesMax, r.config.Consumer = 1<<20, testConfig().Consumer
				ask(r, strings.Repeat("x", length))
				r.restart()
			}
		})
	}
}

func TestLongInstanceIDIsRejected(t *testing.T) {
	r := newMembersRig(t, "orders")
	r.config.Consumer = testConfig().Consumer
	r.ask(&ConsumerHeartbeat{GroupID: "g", MemberID: "m", InstanceID: new(strings.Repeat("x", storedTextBytesMax+1)),
		RebalanceTimeoutMillis: 60_000, Names: []string{"orders"}, OwnedGiven: true})
	if len(r.log) != 0 {
		t.Errorf("the member was stored in %d records", len(r.log))
	}
}

// kmsg encodes a classic group with such a member as nil, which is a tombstone.
func TestGroupWithAStoredLongInstanceIDSurvivesAClassicJoin(t *testing.T) {
	r := newMembersRig(t, "orders")
	r.config.Consumer = testConfig().Consumer
	r.ask(&ConsumerHeartbeat{GroupID: "g", MemberID: "m", InstanceID: new("instance"), RebalanceTimeoutMillis: 60_000, Names: []string{"orders"}, OwnedGiven: true})
	short, long := kbin.AppendCompactString(nil, "instance"), kbin.AppendCompactBytes(nil, bytes.Repeat([]byte("x"), storedTextBytesMax+1))
	for i := range r.log {
		r.log[i].Value = bytes.Replace(r.log[i].Value, short, long, 1)
	}
	r.restart()
	metadata := (&kmsg.ConsumerMemberMetadata{Topics: []string{"orders"}}).AppendTo(nil)
	joined := r.ask(&Join{GroupID: "g", MemberID: "m", SessionTimeoutMillis: 45_000, RebalanceTimeoutMillis: 60_000,
		ProtocolType: "consumer", Protocols: []Protocol{{Name: "range", Metadata: metadata}}}).(*JoinAnswer)
	r.ask(&Sync{GroupID: "g", MemberID: "m", Generation: joined.Generation})
	r.restart()
	if joined.Err != nil || r.machine.group("g") == nil {
		t.Errorf("the join failed or the group is gone: %v", joined.Err)
	}
}
