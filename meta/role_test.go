package meta

import (
	"encoding/hex"
	"os"
	"slices"
	"testing"
)

// newRoleScene is a partitionScene at LevelRecovery with the dedicated controllers 7 and 8. Broker 4 has RoleBroker.
func newRoleScene(t *testing.T) partitionScene {
	s := newPartitionScene(t)
	s.accepts(RaiseLevel{Level: LevelRecovery}, SetRole{ID: 4, Role: RoleBroker})
	for _, id := range []int32{7, 8} {
		s.accepts(JoinCluster{ID: id, PeerAddress: "peer:1"}, SetRole{ID: id, Role: RoleController}, StartController{ID: id, Version: "v", Level: LevelRecovery})
	}
	return s
}

func TestControllerIsGivenNoReplica(t *testing.T) {
	s := newRoleScene(t)
	named := topic(t, "named", 1, 0)
	named.Replicas = [][]int32{{0, 7}}
	if results := s.create(topic(t, "all", 20, 5), topic(t, "more", 1, 6), named); results[0].Err != nil || results[1].Err == nil || results[2].Err == nil {
		t.Errorf("got %+v, want only the topic with five replicas", results)
	}
	s.rejects(ErrInvalidReplicaAssignment, ReassignPartitions{[]Reassignment{{s.topic("t").ID, 0, []int32{0, 1, 7}}}})
	s.rejects(ErrRole, StartBroker{ID: 7}, StartController{ID: 3})
	if held := s.image.replicas[7] + s.image.replicas[8]; held > 0 || len(s.image.Brokers()) != 5 {
		t.Errorf("the controllers hold %d replicas, and there are %d brokers", held, len(s.image.Brokers()))
	}
}

func TestRoleChanges(t *testing.T) {
	old := newPartitionScene(t)
	old.rejects(ErrNotFinalized, SetRole{ID: 4, Role: RoleBroker})
	if old.image.CheckRole(9, RoleController) == nil {
		t.Error("a controller may join at level 1")
	}

	s := newRoleScene(t)
	s.rejects(ErrRole, SetRole{ID: 1, Role: RoleController})
	s.rejects(ErrUnknownBroker, SetRole{ID: 3, DirectoryID: [16]byte{1}, Role: RoleController})
	s.rejects(ErrInvalidRequest, NominateVoters{[]int32{0, 1, 4}})
	s.accepts(NominateVoters{[]int32{0, 7, 8}})
	s.rejects(ErrRole, SetRole{ID: 7, Role: RoleBroker})
	s.accepts(SetRole{ID: 3, Role: RoleController}, StartController{ID: 3}, SetRole{ID: 7, Role: RoleCombined}, StartBroker{ID: 7})
	_, wasBroker := s.image.Broker(3)
	if _, wasController := s.image.Controller(7); wasBroker || wasController {
		t.Error("a node is still registered in its old role")
	}
	s.accepts(DeleteTopics{[]TopicID{s.topic("t").ID}})
	if s.image.CheckRole(1, RoleController) == nil {
		t.Error("a broker with logs to delete may become a controller")
	}
}

func TestControllerSession(t *testing.T) {
	s := newRoleScene(t)
	session, _ := s.image.Node(7)
	replace := JoinCluster{ID: 7, DirectoryID: [16]byte{1}, PeerAddress: "peer:2"}
	s.rejects(ErrDuplicateNode, replace)
	s.rejects(ErrStaleBroker, StartController{ID: 7})
	s.accepts(FenceBroker{ID: 7, Epoch: session.Epoch}, UnfenceBroker{ID: 7, Epoch: session.Epoch}, FenceBroker{ID: 7, Epoch: session.Epoch}, replace)
	s.rejects(ErrStaleBroker, UnfenceBroker{ID: 7, Epoch: session.Epoch})
	s.accepts(StartController{ID: 7, DirectoryID: replace.DirectoryID, PreviousEpoch: session.Epoch}, FenceBroker{ID: 0, Epoch: s.epoch(0)})
	for leader, want := range map[int32]int32{-1: -1, 2: 2, 7: 1} {
		if got := s.image.WithController(leader).LeadBroker(); got != want {
			t.Errorf("under leader %d the lead broker is %d, want %d", leader, got, want)
		}
	}
	m, _ := s.image.Member(8)
	if s.accepts(ChangeMember{8, m.Incarnation, MemberRemove}); len(s.image.Controllers()) != 1 || len(s.image.Brokers()) != 5 || !s.image.Alive(7) {
		t.Errorf("the nodes are %+v", s.image.Nodes())
	}
}

func TestRecoveryFromAControllerKeepsReplicasEligible(t *testing.T) {
	s := newRoleScene(t)
	s.accepts(FenceBroker{ID: 2, Epoch: s.epoch(2)})
	var err error
	if s.image, err = NewSurvivorHistory(7, s.image).Recover(Recovery{}); err != nil {
		t.Fatal(err)
	}
	s.expect(NoLeader, nil, []int32{0, 1})
	if voters, _ := s.image.Voters(); !slices.Equal(voters, []int32{7}) || s.image.Alive(8) || len(s.image.Brokers()) != 5 {
		t.Errorf("the voters are %v and the nodes %+v", voters, s.image.Nodes())
	}
}

func TestRoleEncodingIsPinned(t *testing.T) {
	s := newRoleScene(t)
	session, _ := s.image.Node(8)
	s.accepts(FenceBroker{ID: 8, Epoch: session.Epoch, Stopped: true}, JoinCluster{ID: 9, PeerAddress: "peer:1"}, SetRole{ID: 9, Role: RoleController})
	var got string
	for _, command := range []Command{SetRole{1, [16]byte{2}, RoleController}, StartController{1, [16]byte{2}, 3, "v", 2}} {
		frame := AppendCommand(nil, command)
		if decoded, err := DecodeCommand(frame); err != nil || decoded != command {
			t.Errorf("%+v is decoded as %+v, %v", command, decoded, err)
		}
		got += hex.EncodeToString(frame) + "\n"
	}
	snapshot := AppendImage(nil, s.image)
	if decoded, err := DecodeImage(snapshot); err != nil || !slices.Equal(AppendImage(nil, decoded), snapshot) || !decoded.Alive(7) {
		t.Errorf("the snapshot changes when it is decoded: %v", err)
	}
	got += hex.EncodeToString(snapshot) + "\n"
	if want, err := os.ReadFile("testdata/roles-7.hex"); err != nil || got != string(want) {
		t.Errorf("the encoding has changed (%v):\n%s", err, got)
	}
}

func TestRecoveryFromABrokerKeepsReplicasEligible(t *testing.T) {
	for _, c := range []struct {
		name      string
		survivor  int32
		dedicated bool
		missing   bool
		want      []int32
	}{
		{name: "no replica", survivor: 4, dedicated: true, want: []int32{0, 1}},
		{name: "out of sync", survivor: 2, dedicated: true, want: []int32{0, 1}},
		{name: "log missing", survivor: 1, dedicated: true, missing: true, want: []int32{0}},
		{name: "in sync", survivor: 1, dedicated: true, want: []int32{1}},
		{name: "the controllers only observe", survivor: 4},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newRoleScene(t)
			if c.dedicated {
				s.accepts(NominateVoters{[]int32{0, 7, 8}})
			}
			s.accepts(FenceBroker{ID: 2, Epoch: s.epoch(2)})
			log, _ := s.topic("t").Partitions[0].Log(1)
			s.accepts(ReportLogs{Broker: 1, BrokerEpoch: s.epoch(1), Logs: []LogReport{{Topic: s.topic("t").ID, LogID: log.ID}}})
			h := NewSurvivorHistory(c.survivor, s.image)
			h.MissingLogs = map[LogID]bool{log.ID: c.missing}
			var err error
			if s.image, err = h.Recover(Recovery{}); err != nil {
				t.Fatal(err)
			}
			s.expect(NoLeader, nil, c.want)
		})
	}
}
