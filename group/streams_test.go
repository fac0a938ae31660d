package group

import (
	"encoding/hex"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"ringlog/group/coord"
	"ringlog/group/streams"
	"ringlog/meta"
)

type streamsRig struct{ *offsetsRig }

func newStreamsRig(t *testing.T, settings ...string) streamsRig {
	r := streamsRig{newMembersRig(t, "in", "through", "changelog")}
	r.configure(settings...)
	return r
}

func (r streamsRig) configure(settings ...string) {
	values := map[string]string{}
	for _, setting := range append([]string{"initial.rebalance.delay.ms=0", "assignment.interval.ms=0"}, settings...) {
		name, value, _ := strings.Cut(setting, "=")
		values["group.streams."+name] = value
	}
	defaults, err := meta.NewDefaults(values)
	if err != nil {
		r.Fatal(err)
	}
	r.config.Streams = NewStreamsConfig(defaults, 8)
}

// streamsJoin has four stateless and four stateful tasks.
func streamsJoin(member string) *StreamsHeartbeat {
	return &StreamsHeartbeat{GroupID: "app", MemberID: member, ProcessID: &member, RebalanceTimeoutMillis: 20_000, Owned: &StreamsTasks{},
		Topology: &streams.Topology{Subtopologies: []streams.Subtopology{
			{ID: "0", SourceTopics: []string{"in"}, RepartitionSinkTopics: []string{"through"}, CopartitionGroups: []streams.CopartitionGroup{{SourceTopics: []int16{0}}}},
			{ID: "1", RepartitionSourceTopics: []streams.TopicInfo{{Name: "through", Partitions: 4}},
				StateChangelogTopics: []streams.TopicInfo{{Name: "changelog", ReplicationFactor: 1, Configs: []streams.KeyValue{{Key: "cleanup.policy", Value: "compact"}}}}},
		}}}
}

func streamsBeat(member string, epoch int32, owned *StreamsTasks) *StreamsHeartbeat {
	return &StreamsHeartbeat{GroupID: "app", MemberID: member, Epoch: epoch, Owned: owned, RebalanceTimeoutMillis: -1}
}

func (r streamsRig) send(q *StreamsHeartbeat) *StreamsHeartbeatAnswer {
	return r.ask(q).(*StreamsHeartbeatAnswer)
}

func (r streamsRig) describe() *StreamsGroupDescription {
	return r.ask(&DescribeStreamsGroup{GroupID: "app"}).(*StreamsGroupDescription)
}

func hasStatus(a *StreamsHeartbeatAnswer, code streams.StatusCode) bool {
	return slices.ContainsFunc(a.Statuses, func(s streams.Status) bool { return s.Code == code })
}

func TestStreamsTimeoutsSurviveFailover(t *testing.T) {
	r := newStreamsRig(t)
	a, b := r.send(streamsJoin("a")), r.send(streamsJoin("b"))
	r.send(streamsBeat("a", a.Epoch, nil))
	r.restart()
	r.pass(19_999)
	wantError(t, "still revoking", r.send(streamsBeat("a", a.Epoch, a.Assignment)).Err, nil)
	r.pass(1)
	wantError(t, "revocation timed out", r.send(streamsBeat("a", a.Epoch, nil)).Err, ErrUnknownMember)
	r.pass(25_000)
	wantError(t, "session timed out", r.send(streamsBeat("b", b.Epoch, nil)).Err, ErrUnknownMember)
}

func TestStreamsAssignmentDelays(t *testing.T) {
	r := newStreamsRig(t, "initial.rebalance.delay.ms=3000", "assignment.interval.ms=1000")
	for _, delay := range []int64{3000, 1000} {
		id := fmt.Sprint(delay)
		joined := r.send(streamsJoin(id))
		r.pass(delay - 1)
		early := r.send(streamsBeat(id, joined.Epoch, nil))
		r.pass(1)
		if due := r.send(streamsBeat(id, joined.Epoch, nil)); !hasStatus(early, streams.AssignmentDelayed) || due.Epoch != joined.Epoch+1 {
			t.Fatalf("delay %d: %+v, then %+v", delay, early, due)
		}
	}
}

func TestStreamsShutdownLastsUntilAllHaveStopped(t *testing.T) {
	r := newStreamsRig(t)
	join, leave := streamsJoin("a"), streamsBeat("a", staticLeaveEpoch, nil)
	join.InstanceID, leave.InstanceID, join.Shutdown = new("i"), new("i"), true
	r.send(join)
	r.restart()
	if join.Shutdown = false; !hasStatus(r.send(join), streams.ShutdownApplication) {
		t.Fatal("the failover lost the request")
	}
	if r.send(leave); hasStatus(r.send(join), streams.ShutdownApplication) {
		t.Fatal("the restarted application is stopped again")
	}
}

func TestStreamsTransactionNeedsItsTask(t *testing.T) {
	r := newStreamsRig(t)
	for i, want := range []error{nil, ErrStaleMemberEpoch} { // the second member is still waiting for its tasks
		commit := r.commit("app", "in", 1)
		commit.MemberID, commit.MemberEpochs, commit.Transaction = fmt.Sprint(i), true, &Transaction{ProducerID: int64(i)}
		commit.Generation = r.send(streamsJoin(commit.MemberID)).Epoch
		wantError(t, commit.MemberID, r.committed(commit), want)
	}
}

func TestStreamsConversionAndExpiry(t *testing.T) {
	r := newStreamsRig(t, "session.timeout.ms=2000000000")
	r.must(r.commit("app", "in", 7))
	for range 2 {
		member, _ := r.joined("app", "consumer", "in")
		r.restart()
		wantError(t, "classic members", r.send(streamsJoin("a")).Err, ErrGroupNotFound)
		r.leave("app", member)
		wantError(t, "empty classic group", r.send(streamsJoin("a")).Err, nil)
		r.pass(8 * day)
		r.wants("app", "in", 7)
		if listed := r.ask(&List{Types: []string{"Streams"}, States: []string{"stable"}}).(*Listed); len(listed.Groups) != 1 {
			t.Fatalf("listed %+v", listed)
		}
		r.send(streamsBeat("a", LeaveEpoch, nil))
		r.restart()
		r.pass(6 * day)
		r.wants("app", "in", 7)
	}
	r.pass(2 * day)
	if r.restart(); r.machine.HeldBytes() != 0 || len(latestRecords(r.log)) != 0 {
		t.Fatalf("left after expiry: %v", latestRecords(r.log))
	}
}

func TestStreamsLimits(t *testing.T) {
	r := newStreamsRig(t)
	beat := streamsBeat("a", r.send(streamsJoin("a")).Epoch, nil)
	beat.Offsets = slices.Repeat([]StreamsTaskOffset{{Task: streams.Task{Subtopology: "1"}}}, 100)
	if r.send(beat); len(r.describe().Members[0].Offsets) != 8 {
		t.Fatal("want one offset per task at most")
	}
	r.full = true
	wantError(t, "old member", r.send(beat).Err, nil)
	wantError(t, "new member", r.send(streamsJoin("b")).Err, ErrMembersFull)
	beat.Tags = make([]streams.KeyValue, 100)
	wantError(t, "growing member", r.send(beat).Err, ErrMembersFull)
	r.full, beat.Tags = false, make([]streams.KeyValue, 10_000)
	wantError(t, "large member", r.send(beat).Err, ErrInvalidRequest)
	beat.Tags, beat.ProcessID = nil, new("other")
	wantError(t, "other process", r.send(beat).Err, ErrFencedMemberEpoch)
	twice := streamsJoin("b")
	twice.Topology.Subtopologies[1].SourceTopics = []string{"in"}
	wantError(t, "two readers", r.send(twice).Err, ErrInvalidTopology)
	for i := range 7 {
		r.send(streamsJoin(fmt.Sprint(i)))
	}
	wantError(t, "ninth member", r.send(streamsJoin("b")).Err, ErrGroupFull)
}

func TestStreamsMemoryLimitDelaysOnlyTheFirstTasks(t *testing.T) {
	r := newStreamsRig(t, "initial.rebalance.delay.ms=1")
	epoch := r.send(streamsJoin("a")).Epoch
	r.send(streamsJoin("b"))
	r.pass(1)
	if r.full = true; !hasStatus(r.send(streamsBeat("a", epoch, nil)), streams.AssignmentDelayed) {
		t.Fatal("tasks were assigned without memory")
	}
	r.full = false
	r.send(streamsBeat("a", epoch, nil))
	r.restart()
	r.full = true
	r.send(streamsBeat("a", LeaveEpoch, nil))
	if got := r.send(streamsBeat("b", epoch, nil)).Assignment; got == nil || got.count() != 8 {
		t.Fatalf("the remaining member has %v", got)
	}
}

func TestStreamsFixture(t *testing.T) {
	r := newStreamsRig(t, "num.standby.replicas=1")
	join := streamsJoin("b")
	join.InstanceID, join.RackID, join.ClientID, join.ClientHost, join.Shutdown = new("i"), new("r"), "client", "/10.0.0.1", true
	join.Endpoint, join.Tags = &StreamsEndpoint{"host", 50_000}, []streams.KeyValue{{Key: "zone", Value: "z"}}
	a := r.send(streamsJoin("a"))
	r.send(join)
	r.send(streamsBeat("a", a.Epoch, nil))
	want := r.describe()
	want.Members[0].Assigned.Standby = nil // in the fixture, a has no standbys yet
	text, err := os.ReadFile("testdata/streams-v0.hex")
	wantError(t, "read", err, nil)
	r.log = nil
	for pair := range slices.Chunk(strings.Fields(string(text)), 2) {
		key, _ := hex.DecodeString(pair[0])
		value, _ := hex.DecodeString(pair[1])
		r.log = append(r.log, coord.Record{Key: key, Value: value})
		for n := range value {
			wantError(t, "truncated value", New(r.config, r.image).Replay(coord.Record{Key: key, Value: value[:n]}), errRecord)
		}
	}
	if r.restart(); !reflect.DeepEqual(r.describe(), want) {
		t.Fatalf("loaded %+v, want %+v", r.describe(), want)
	}
	log := r.log
	for lost := range log {
		r.log = slices.Concat(log[:lost], log[lost+1:])
		r.restart()
		r.send(streamsBeat("a", a.Epoch, nil))
		wantError(t, "join after a record was lost", r.send(join).Err, nil)
	}
}

// latestRecords is the log after a complete compaction.
func latestRecords(log []coord.Record) (kept []coord.Record) {
	last := map[string]int{}
	for i, record := range log {
		last[string(record.Key)] = i
	}
	for i, record := range log {
		if last[string(record.Key)] == i && record.Value != nil {
			kept = append(kept, record)
		}
	}
	return kept
}

func TestStreamsFencesOldEpochs(t *testing.T) {
	r := newStreamsRig(t)
	first := r.send(streamsJoin("a"))
	r.send(streamsJoin("b"))
	kept := r.send(streamsBeat("a", first.Epoch, nil)).Assignment
	if again := r.send(streamsBeat("a", first.Epoch, first.Assignment)).Assignment; again == nil || !again.equal(*kept) {
		t.Fatalf("after a lost response the assignment is %v, want %v", again, kept)
	}
	second := r.send(streamsBeat("a", first.Epoch, kept))
	wantError(t, "old epoch with revoked tasks", r.send(streamsBeat("a", first.Epoch, first.Assignment)).Err, ErrFencedMemberEpoch)
	r.send(streamsBeat("b", LeaveEpoch, nil))
	r.send(streamsBeat("a", second.Epoch, nil)) // it gets all tasks back
	r.restart()
	for _, task := range first.Assignment.Active[:4] {
		commit := r.commit("app", "in", 1)
		commit.MemberID, commit.MemberEpochs, commit.Generation, commit.Topics[0].Partitions[0].Partition = "a", true, first.Epoch, task.Partition
		if err := r.committed(commit); (err == nil) != kept.Active.Has(task) {
			t.Errorf("commit for %s at the first epoch: %v; the member kept %v", task, err, kept)
		}
	}
}

func TestStreamsPartlyStoredLeaveKeepsOffsets(t *testing.T) {
	for lost := range 2 {
		r := newStreamsRig(t, "session.timeout.ms=2000000000")
		r.must(r.commit("app", "in", 7))
		r.send(streamsJoin("a"))
		r.pass(8 * day)
		r.send(streamsBeat("a", LeaveEpoch, nil))
		r.log = latestRecords(r.log[:len(r.log)-lost])
		r.restart()
		r.pass(day)
		r.wants("app", "in", 7)
	}
}

// Salvaging a damaged log can lose the tombstones of a conversion.
func TestStreamsConversionWithLostTombstones(t *testing.T) {
	r := newStreamsRig(t, "session.timeout.ms=2000000000")
	salvage := func() {
		r.log = slices.DeleteFunc(r.log, func(record coord.Record) bool { return record.Value == nil })
		r.restart()
	}
	r.must(r.commit("app", "in", 7))
	member, _ := r.joined("app", "consumer", "in")
	r.leave("app", member)
	r.send(streamsJoin("a"))
	salvage()
	r.pass(8 * day)
	r.wants("app", "in", 7)
	r.send(streamsBeat("a", LeaveEpoch, nil))
	r.joined("app", "consumer", "in")
	salvage()
	wantError(t, "join beside a classic member", r.send(streamsJoin("b")).Err, ErrGroupNotFound)
}

func TestStreamsStaleMemberIsLimitedToItsOwnTopology(t *testing.T) {
	r := newStreamsRig(t)
	newer := streamsJoin("a")
	newer.Topology.Epoch, newer.Topology.Subtopologies[1].StateChangelogTopics[0].Name = 1, "secret"
	newer.Endpoint = &StreamsEndpoint{Host: "a"}
	r.send(newer)
	if got := r.send(streamsJoin("b")); strings.Contains(fmt.Sprint(got), "secret") || got.Endpoints != nil {
		t.Errorf("the stale member got %+v", got)
	}
	r.send(streamsBeat("a", LeaveEpoch, nil))
	r.send(streamsBeat("b", LeaveEpoch, nil))
	if got := r.send(streamsJoin("b")); len(got.Statuses) > 0 {
		t.Errorf("rollback in an empty group: %+v", got.Statuses)
	}
}

func TestStreamsInternalTopicsFitOneRequest(t *testing.T) {
	join := streamsJoin("a")
	sub := &join.Topology.Subtopologies[1]
	sub.RepartitionSourceTopics = []streams.TopicInfo{{Name: "wide", Partitions: meta.PartitionsPerRequestMax / 2}}
	sub.StateChangelogTopics = []streams.TopicInfo{{Name: "first"}, {Name: "second"}}
	if create := newStreamsRig(t).send(join).Create; len(create) != 2 {
		t.Fatalf("topics to create: %v", create)
	}
}

func TestStreamsRepeatedNamesAddNoWork(t *testing.T) {
	r, join := newStreamsRig(t, "rack.aware.assignment.tags=zone,zone"), streamsJoin("a")
	if statuses := r.send(join).Statuses; strings.Count(fmt.Sprint(statuses), "zone") != 1 {
		t.Errorf("statuses: %v", statuses)
	}
	join = streamsJoin("b")
	join.GroupID, join.Topology.Subtopologies[0].SourceTopics = "other", []string{"in", "in"}
	wantError(t, "repeated source", r.send(join).Err, ErrInvalidTopology)
}

func TestStreamsReportsDeletedChangelog(t *testing.T) {
	r := newStreamsRig(t)
	epoch := r.send(streamsJoin("a")).Epoch
	r.deleteTopic("changelog")
	r.notify(&ImageChanged{Image: r.image})
	if r.send(streamsBeat("a", epoch, nil)); !strings.Contains(fmt.Sprint(r.events), "recreated empty") {
		t.Fatalf("events: %v", r.events)
	}
}
