package group

import (
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"ringlog/group/coord"
	"ringlog/group/share"
	"ringlog/meta"
)

func newShareRig(t testing.TB) *offsetsRig {
	r := newOffsetsRig(t, "jobs", "mail")
	r.config.Share = ShareConfig{SessionTimeoutMillis: SettingMillis{Value: 45_000}, HeartbeatIntervalMillis: SettingMillis{Value: 5000}, MembersMax: 50}
	return r
}

func (r *offsetsRig) heartbeat(member string, epoch int32, topics ...string) *ShareHeartbeatAnswer {
	return r.ask(&ShareHeartbeat{GroupID: "workers", MemberID: member, Epoch: epoch, Names: topics, ClientID: "client", ClientHost: "/10.0.0.1"}).(*ShareHeartbeatAnswer)
}

func (r *offsetsRig) loadShare(topic meta.TopicID, partition, epoch int32) *ShareLoaded {
	return r.ask(&LoadShare{GroupID: "workers", Topic: topic, Partition: partition, LeaderEpoch: epoch, Token: 77}).(*ShareLoaded)
}

func (r *offsetsRig) shareStates() *ShareStates {
	return r.ask(&ListShareStates{GroupID: "workers"}).(*ShareStates)
}

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("%s: error %v, want %v", what, got, want)
	}
}

// leadJobs gives the partitions of "jobs" these leaders.
func (r *offsetsRig) leadJobs(leaders ...int32) {
	topic, _ := r.image.Topic("jobs")
	for p, leader := range leaders {
		topic.Partitions[p].Leader = leader
	}
	r.image.Index++
}

func TestShareMembersGetAllPartitionsOfTheirLeaders(t *testing.T) {
	r := newShareRig(t)
	r.leadJobs(1, 2, 3, 1)
	want := func(got *ShareHeartbeatAnswer, partitions ...int32) *ShareHeartbeatAnswer {
		t.Helper()
		if !got.HasAssignment || !slices.Equal(got.Assignment[0].Partitions, partitions) {
			t.Fatalf("got %+v, want the partitions %v", got, partitions)
		}
		return got
	}
	a := r.heartbeat("a", JoinEpoch, "jobs")
	want(r.heartbeat(share.WorkerMemberPrefix+"n", JoinEpoch, "jobs"), 0, 1, 2, 3)
	a = want(r.heartbeat("a", a.Epoch), 0, 1, 2, 3) // a native worker takes none away
	want(r.ask(&ShareHeartbeat{GroupID: "workers", MemberID: "b", Names: []string{"jobs"}, AllPartitions: true}).(*ShareHeartbeatAnswer), 0, 1, 2, 3)
	a = want(r.heartbeat("a", a.Epoch), 0, 1, 3)
	r.leadJobs(1, 2, 2, 3)
	want(r.heartbeat("a", a.Epoch), 0, 1, 2)
}

func TestShareAssignmentIsEven(t *testing.T) {
	r := newShareRig(t)
	r.leadJobs(1, 2, 3, 4)
	for count := 1; count <= 50; count++ {
		if joined := r.heartbeat(fmt.Sprint("m", count), JoinEpoch, "jobs"); joined.Err != nil || len(joined.Assignment) != 1 {
			t.Fatalf("member %d: %+v", count, joined)
		}
		workers := make([]int, 4)
		for _, member := range r.ask(&DescribeShareGroup{GroupID: "workers"}).(*ConsumerGroupDescription).Members {
			for _, p := range member.Assigned[0].Partitions {
				workers[p]++
			}
		}
		if slices.Min(workers) < max(count/4, 1) || slices.Max(workers)-slices.Min(workers) > 1 {
			t.Fatalf("%d members: workers by partition are %v", count, workers)
		}
	}
	wantError(t, "member 51", r.heartbeat("late", JoinEpoch, "jobs").Err, ErrGroupFull)
}

func TestShareMembersOutliveTheirCoordinatorButNotTheirSession(t *testing.T) {
	r := newShareRig(t)
	r.leadJobs(1, 2, 3, 4)
	a := r.heartbeat("a", JoinEpoch, "jobs")
	if again := r.heartbeat("a", a.Epoch); again.Err != nil || again.HasAssignment {
		t.Fatalf("nothing has changed: %+v", again)
	}
	r.heartbeat("b", JoinEpoch, "jobs")
	for range 2 { // the first answer is lost
		if got := r.heartbeat("a", a.Epoch); got.Err != nil || !slices.Equal(got.Assignment[0].Partitions, []int32{0, 1}) {
			t.Fatalf("after another member joined: %+v", got)
		}
	}
	wantError(t, "an epoch from the future", r.heartbeat("a", 99).Err, ErrFencedMemberEpoch)
	r.restart()
	wantError(t, "reset", r.ask(&AlterShareOffsets{GroupID: "workers"}).(*ShareOffsetsChanged).Err, ErrNonEmptyGroup)
	r.now += 40_000
	a = r.heartbeat("a", a.Epoch)
	r.now += 10_000
	var effects coord.Effects
	r.machine.Tick(r.now, &effects)
	r.take(&effects)
	r.restart()
	wantError(t, "the silent member", r.heartbeat("b", 2).Err, ErrUnknownMember)
	if got := r.heartbeat("a", a.Epoch); got.Err != nil || len(got.Assignment[0].Partitions) != 4 {
		t.Fatalf("the remaining member: %+v", got)
	}
}

func TestShareGroupsDoNotMixWithOtherTypes(t *testing.T) {
	r := newShareRig(t)
	r.config.Consumer, r.config.SessionTimeoutMaxMillis = testConfig().Consumer, minute
	r.heartbeat("a", JoinEpoch, "jobs")
	r.heartbeat("a", LeaveEpoch)
	join := ConsumerHeartbeat{GroupID: "workers", MemberID: "c", Names: []string{"jobs"}, OwnedGiven: true}
	wantError(t, "consumer", r.ask(&join).(*ConsumerHeartbeatAnswer).Err, ErrGroupNotFound)
	wantError(t, "classic", r.ask(&Join{GroupID: "workers", SessionTimeoutMillis: 10_000, ProtocolType: "consumer", Protocols: []Protocol{{Name: "range"}}}).(*JoinAnswer).Err, ErrInconsistentProtocol)
	wantError(t, "classic heartbeat", r.ask(&Heartbeat{GroupID: "workers", MemberID: "a"}).(*HeartbeatAnswer).Err, ErrUnknownMember)
	wantError(t, "offsets", r.ask(&OffsetFetchGroup{GroupID: "workers", All: true}).(*OffsetsFetched).Err, nil) // tools ask for those of every group
	if listed := r.ask(&List{Types: []string{"Share"}}).(*Listed).Groups; len(listed) != 1 || listed[0] != (ListedGroup{"workers", "share", StateEmpty, TypeShare}) {
		t.Fatalf("listed %+v", listed)
	}
	wantError(t, "delete", r.ask(&Delete{GroupID: "workers"}).(*Deleted).Err, nil)
	r.restart()
	wantError(t, "consumer in the deleted group's place", r.ask(&join).(*ConsumerHeartbeatAnswer).Err, nil)
	wantError(t, "share member", r.heartbeat("a", JoinEpoch, "jobs").Err, ErrGroupNotFound)
	wantError(t, "reset", r.ask(&AlterShareOffsets{GroupID: "workers"}).(*ShareOffsetsChanged).Err, ErrGroupNotFound)
}

func TestShareStateFollowsItsTopic(t *testing.T) {
	r, topics := newShareRig(t), newTestTopics()
	before := topics.image
	r.image = topics.create("jobs", 2).Image
	topic, _ := r.image.Topic("jobs")
	r.restart()
	wantError(t, "no group", r.loadShare(topic.ID, 0, 5).Err, ErrGroupNotFound)
	r.heartbeat("a", JoinEpoch, "other")
	wantError(t, "no subscriber", r.loadShare(topic.ID, 0, 5).Err, ErrGroupNotFound)
	joined := r.heartbeat("a", JoinEpoch, "jobs")
	wantError(t, "load", r.loadShare(topic.ID, 0, 5).Err, nil)
	wantError(t, "deposed leader", r.loadShare(topic.ID, 0, 4).Err, ErrShareOwner)

	var effects coord.Effects
	r.machine.Step(r.now, coord.Request{Body: topics.grow("jobs", 3)}, &effects)
	if got := r.heartbeat("a", joined.Epoch); len(got.Assignment[0].Partitions) != 3 {
		t.Fatalf("after a partition increase: %+v", got)
	}
	r.full = true
	wantError(t, "no memory", r.loadShare(topic.ID, 1, 0).Err, ErrOffsetsFull)
	if r.full = false; r.loadShare(topic.ID, 1, 0).Added || !r.loadShare(topic.ID, 2, 0).Added {
		t.Fatal("only partition 2 was added")
	}

	r.image = before
	if r.restart(); len(r.shareStates().States) != 3 {
		t.Fatal("a coordinator with old metadata has dropped state")
	}
	r.image = topics.remove("jobs").Image
	if r.restart(); len(r.shareStates().States) != 0 {
		t.Fatal("the state of a deleted topic remains")
	}
}

// The fixture has one record a line, as key and value in hex. It is never rewritten: later releases must read it.
func TestShareRecordsMatchTheFixture(t *testing.T) {
	r := newShareRig(t)
	r.heartbeat("a", JoinEpoch, "jobs", "mail")
	r.loadShare(meta.TopicID{1}, 3, 9)
	p := share.New(100, 8)
	p.Configure(r.now, share.Settings{LockMillis: 1000, DeliveryLimit: 5, RecordLocks: 100, DeadLetters: true})
	p.Acquire(100, &share.Batch{First: 100, Last: 109, Epoch: 9}, &share.Request{Holder: 1, Records: 10}, nil)
	_, err := p.Acknowledge(1, []share.Ack{{First: 100, Last: 101, Type: share.Release, DelayMillis: 5000}, {First: 102, Last: 102, Type: share.Accept},
		{First: 103, Last: 103, Type: share.Reject, Reason: "bad"}, {First: 104, Last: 104, Type: share.Accept}, {First: 105, Last: 105, Type: share.Reject, Reason: "bad"}})
	wantError(t, "acknowledge", err, nil)
	s := ShareState{Topic: meta.TopicID{1}, Partition: 3, Token: 77}
	s.Snapshot, s.Sequence = p.Snapshot()
	r.ask(&StoreShare{GroupID: "workers", States: []ShareState{s}})
	var written strings.Builder
	for _, record := range r.log {
		if !isNameRecord(record) { // TestShareTopicMatchesTheFixture covers those
			fmt.Fprintf(&written, "%x %x\n", record.Key, record.Value)
		}
	}
	fixture, err := os.ReadFile("testdata/share-v0.hex")
	if err != nil || string(fixture) != written.String() {
		t.Fatalf("the records differ from the fixture (%v):\n%s", err, written.String())
	}

	r.log = nil
	for line := range strings.Lines(string(fixture)) {
		key, _ := hex.DecodeString(strings.Fields(line)[0])
		value, _ := hex.DecodeString(strings.Fields(line)[1])
		r.log = append(r.log, coord.Record{Key: key, Value: value})
		for size := range len(value) {
			wantError(t, "a truncated value", New(r.config, r.image).Replay(coord.Record{Key: key, Value: value[:size]}), errRecord)
		}
	}
	r.restart()
	if got, want := r.shareStates(), (&ShareStates{State: stateStable, Members: 1, Topics: []string{"jobs", "mail"}, States: []ShareState{s}}); !reflect.DeepEqual(got, want) {
		t.Fatalf("loaded %+v, want %+v", got, want)
	}
	p, err = share.Restore(s.Snapshot)
	wantError(t, "restore", err, nil)
	if got := p.Status(r.now, 110); got != (share.Status{Start: 100, Waiting: 4, BackedOff: 2, DeadPending: 2, Dead: 2, DeadUnlisted: 2}) || p.Letters(9)[1].Reason != "bad" {
		t.Fatalf("restored %+v with letters %+v", got, p.Letters(9))
	}
}
