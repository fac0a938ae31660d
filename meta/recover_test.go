package meta

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
)

var testRecovery = Recovery{DirectoryID: [16]byte{1}, Generation: [16]byte{9}, UnixSeconds: recoveryClockStart + 50_000_000}

// historyOfNode1 returns node 1's view of three voters at level 1, with the topic "all" on every node and "others"
// on nodes 2 and 3, followed by the commands.
func historyOfNode1(t *testing.T, commands ...func(*Image) Command) *SurvivorHistory {
	image := applyAll(t, NewImage(), FormatCluster{ClusterID: "c"})
	for id := int32(1); id <= 3; id++ {
		dir := [16]byte{byte(id)}
		image = applyAll(t, image, JoinCluster{ID: id, DirectoryID: dir, PeerAddress: fmt.Sprint("peer", id, ":1"), Voters: 3},
			StartBroker{ID: id, DirectoryID: dir, Host: "host", Port: 1, Native: "host:2", MinISR: 2},
			ChangeMember{ID: id, Incarnation: uint32(id - 1), Op: MemberPromote})
	}
	h := NewSurvivorHistory(1, applyAll(t, image, CreateTopics{Topics: []NewTopic{
		{Name: "all", ID: TopicID{1}, LogIDs: []LogID{{1}}, Replicas: [][]int32{{1, 2, 3}}},
		{Name: "others", ID: TopicID{2}, LogIDs: []LogID{{2}}, Replicas: [][]int32{{2, 3}}},
	}}))
	for _, command := range commands {
		h.Append(h.Image.Index+1, command(h.Image))
	}
	return h
}

func fencing(id int32, stopped bool) func(*Image) Command {
	return func(image *Image) Command {
		b, _ := image.Broker(id)
		return FenceBroker{ID: id, Epoch: b.Epoch, Stopped: stopped}
	}
}

func fixedCommand(command Command) func(*Image) Command {
	return func(*Image) Command { return command }
}

// recoverStored also passes the image through its stored form.
func recoverStored(t *testing.T, h *SurvivorHistory, r Recovery) *Image {
	t.Helper()
	image, err := h.Recover(r)
	if err == nil {
		image, err = DecodeImage(AppendImage(nil, image))
	}
	if err != nil {
		t.Fatal(err)
	}
	return image
}

func firstPartition(image *Image, name string) (*Topic, *Partition) {
	topic, _ := image.Topic(name)
	return topic, &topic.Partitions[0]
}

func TestRecoverMakesOnlyAnInSyncSurvivorEligible(t *testing.T) {
	made := func(image *Image) Command {
		b, _ := image.Broker(1)
		return ReportLogs{Broker: 1, BrokerEpoch: b.Epoch, Logs: []LogReport{{Topic: TopicID{1}, LogID: LogID{1}}}}
	}
	type commands = []func(*Image) Command
	for name, c := range map[string]struct {
		history commands
		missing bool
		want    SurvivorState
	}{
		"killed":                       {nil, false, SurvivorInSync},
		"shut down last":               {commands{fencing(2, true), fencing(1, true)}, false, SurvivorInSync},
		"shut down first":              {commands{fencing(1, true), fixedCommand(nil), fencing(2, true)}, false, SurvivorShutDown},
		"removed a log while stopping": {commands{fencing(1, true), fixedCommand(RemoveTombstones{Broker: 1})}, false, SurvivorShutDown},
		"salvaged while stopping":      {commands{fencing(1, true), fixedCommand(RecordSalvage{})}, false, SurvivorShutDown},
		"a login while stopping":       {commands{fencing(1, true), fixedCommand(assignLoginVoters{})}, false, SurvivorShutDown},
		"fenced":                       {commands{fencing(1, false)}, false, SurvivorOutOfSync},
		"fenced, then shut down":       {commands{fencing(1, false), fencing(1, true)}, false, SurvivorOutOfSync},
		"the cluster visibly went on":  {commands{fencing(1, true), fixedCommand(DeleteTopics{})}, false, SurvivorOutOfSync},
		"log is gone":                  {commands{made}, true, SurvivorLogMissing},
		"log has not been created yet": {nil, true, SurvivorInSync},
	} {
		t.Run(name, func(t *testing.T) {
			h := historyOfNode1(t, c.history...)
			h.MissingLogs = map[LogID]bool{{1}: c.missing}
			if all, others := h.State(firstPartition(h.Image, "all")), h.State(firstPartition(h.Image, "others")); all != c.want || others != SurvivorNoReplica {
				t.Fatalf("states %s and %s, want %s and no replica", all, others, c.want)
			}
			image := recoverStored(t, h, testRecovery)
			for _, p := range image.Partitions() {
				if p.Leader != NoLeader || len(p.ISR) > 0 || p.UncleanEpoch != 0 || slices.Equal(p.ELR, []int32{1}) != (p.LogID == LogID{1} && c.want.Eligible()) {
					t.Errorf("%+v", p)
				}
			}
			for id := int32(2); id <= 3; id++ { // empty nodes need no setting
				image = applyAll(t, image, JoinCluster{ID: id, DirectoryID: [16]byte{byte(id), 1}, PeerAddress: "new:1", KeepLastCopies: true})
			}
		})
	}
}

func TestRecoverKeepsMembersLogsAndReassignments(t *testing.T) {
	h := historyOfNode1(t, fixedCommand(ReassignPartitions{[]Reassignment{{Topic: TopicID{2}, Replicas: []int32{1, 2}}}}))
	r := testRecovery
	r.Copy = true
	image := recoverStored(t, h, r)
	for n, m := range image.Members() {
		want := h.Image.Members()[n]
		want.Voter, want.PeerAddress = m.ID == 1, ""
		if b, _ := image.Broker(m.ID); m != want || !b.Fenced || !b.Stopped || b.Host != "" || b.Native != "" {
			t.Errorf("%+v, %+v", m, b)
		}
	}
	_, before := firstPartition(h.Image, "others")
	if _, p := firstPartition(image, "others"); !slices.Equal(p.Logs, before.Logs) || !slices.Equal(p.Target, []int32{1, 2}) || len(p.ELR)+len(image.Tombstones()) > 0 {
		t.Errorf("%+v, tombstones %v", p, image.Tombstones())
	}
	if image.Level() != LevelRecovery || image.Generation() != r.Generation {
		t.Errorf("level %d, generation %x", image.Level(), image.Generation())
	}
}

// counters returns everything that a recovery must not issue twice.
func counters(image *Image) []int64 {
	_, p := firstPartition(image, "all")
	return []int64{int64(image.Index), image.nextProducerID, int64(image.incarnations), int64(p.LeaderEpoch)}
}

// keepWorking restarts node 2 on a new disk, moves a leadership and allocates producer ids, 100 times.
func keepWorking(t *testing.T, image *Image) *Image {
	for n := range 100 {
		dir := [16]byte{2, 2, byte(n)}
		old, _ := image.Broker(2)
		image = applyAll(t, image, fencing(1, false)(image), fencing(2, false)(image), fencing(3, false)(image),
			JoinCluster{ID: 2, DirectoryID: dir, PeerAddress: "new:1"}, StartBroker{ID: 2, DirectoryID: dir, PreviousEpoch: old.Epoch})
		image = applyAll(t, image, AllocateProducerIDs{Broker: 2, BrokerEpoch: int64(image.Index)}, ElectLeaders{[]Election{{Topic: TopicID{1}, Leader: 2, Unclean: true}}})
	}
	return image
}

func TestRecoverIssuesNothingTwice(t *testing.T) {
	h := historyOfNode1(t)
	expectBeyond := func(what string, lost *Image, unixSeconds int64) *Image {
		r := testRecovery
		r.UnixSeconds = unixSeconds
		image := recoverStored(t, h, r)
		for n, used := range counters(lost) {
			if got := counters(image)[n]; got <= used || used <= counters(h.Image)[n] {
				t.Errorf("%s: counter %d is %d, and the lost cluster reached %d", what, n, got, used)
			}
		}
		if image.ProducerIDFloor() != image.NextProducerID() {
			t.Errorf("%s: producer id floor %d, next id %d", what, image.ProducerIDFloor(), image.NextProducerID())
		}
		return image
	}
	lost := keepWorking(t, h.Image)
	expectBeyond("clock at 1970", lost, 0)
	expectBeyond("clock far ahead", lost, 1<<40)
	first := expectBeyond("first recovery", lost, testRecovery.UnixSeconds)
	expectBeyond("second recovery from the same backup", keepWorking(t, first), testRecovery.UnixSeconds+3600)
}

func TestRecoverRejections(t *testing.T) {
	exhausted := historyOfNode1(t)
	_, p := firstPartition(exhausted.Image, "all")
	p.LeaderEpoch = math.MaxInt32 - 10
	for want, h := range map[error]*SurvivorHistory{
		ErrNotClustered:     NewSurvivorHistory(1, applyAll(t, NewImage(), FormatCluster{ClusterID: "c"}, StartBroker{ID: 1})),
		ErrNotMember:        historyOfNode1(t, fencing(1, true), fixedCommand(JoinCluster{ID: 1, DirectoryID: [16]byte{7}, PeerAddress: "new:1"})),
		ErrRecoveredAlready: NewSurvivorHistory(1, recoverStored(t, historyOfNode1(t), testRecovery)),
		ErrEpochsExhausted:  exhausted,
	} {
		if _, err := h.Recover(testRecovery); !errors.Is(err, want) {
			t.Errorf("error %v, want %v", err, want)
		}
	}
}

func TestRecoverTakesTheStoreOnlyIfAsked(t *testing.T) {
	for _, pending := range []StoreTakeover{NoTakeover, TakeoverAcceptingLoss} {
		h := historyOfNode1(t, fixedCommand(RaiseLevel{Level: LevelRecovery}), fixedCommand(ChangeRemoteStore{RemoteStore{Version: 1, Takeover: pending}}))
		for take, want := range map[bool]StoreTakeover{false: NoTakeover, true: TakeoverIfComplete} {
			r := testRecovery
			r.TakeStore = take
			if got := recoverStored(t, h, r).RemoteStore().Takeover; got != want {
				t.Errorf("pending %d, TakeStore %v: takeover %d", pending, take, got)
			}
		}
	}
}
