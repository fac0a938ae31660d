package meta

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"testing"
)

func nodeSetting(id int32, name, value string) RecordNodeSettings {
	return RecordNodeSettings{ID: id, Settings: map[string]string{name: value}}
}

func TestBrokersInheritTheSettingsOfControllers(t *testing.T) {
	for _, c := range []struct {
		name, first, second, own string
		derived                  []string
		want                     string
	}{
		{name: "num.partitions", first: "6", second: "12", want: "12"},
		{name: "num.partitions", first: "12", second: "6", want: "12"},
		{name: "num.partitions", first: "6", second: "6", own: "1", want: "1"},
		{name: "num.partitions", first: "many", second: "many", want: "1"},
		{name: "default.replication.factor", first: "2", second: "2", own: "3", derived: []string{"default.replication.factor"}, want: "2"},
		{name: "unclean.leader.election.enable", first: "true", second: "true", want: "true"},
		{name: "unclean.leader.election.enable", first: "true", second: "false", want: "false"},
		{name: "delete.topic.enable", first: "false", second: "true", want: "false"},
		{name: "auto.create.topics.enable", first: "false", second: "false", want: "true"},
	} {
		s, own := newRoleScene(t), map[string]string{}
		s.accepts(RaiseLevel{Level: LevelMax}, nodeSetting(7, c.name, c.first), nodeSetting(8, c.name, c.second), nodeSetting(4, c.name, "99"))
		if c.own != "" {
			own[c.name] = c.own
		}
		defaults, _ := NewDefaults(own)
		key, _ := BrokerConfigKey(c.name)
		if got := defaults.WithDerived(c.derived...).WithPeers(nil).WithDynamic(s.image, 0).DescribeBroker(key).Value; got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestWeakerSettingNeedsEveryController(t *testing.T) {
	for name, value := range map[string]string{"unclean.leader.election.enable": "true", "min.insync.replicas": "1", "default.replication.factor": "2"} {
		s := newRoleScene(t)
		s.accepts(RaiseLevel{Level: LevelMax}, JoinCluster{ID: 9, PeerAddress: "peer:1"})
		third, _ := s.image.Member(9)
		for i, step := range []struct {
			command Command
			want    string
		}{
			{nodeSetting(7, name, value), ""}, // controller 8 may be about to record a safer value
			{nodeSetting(8, "num.partitions", "6"), ""},
			{nodeSetting(8, name, value), value},
			{SetRole{ID: 9, Role: RoleController}, ""},
			{SetRole{ID: 9, Role: RoleCombined}, value},
			{SetRole{ID: 9, Role: RoleController}, ""},
			{ChangeMember{ID: 9, Incarnation: third.Incarnation, Op: MemberRemove}, value},
		} {
			s.accepts(step.command)
			restored, err := DecodeImage(AppendImage(nil, s.image))
			if err != nil {
				t.Fatal(err)
			}
			if s.image.inherited[name] != step.want || restored.inherited[name] != step.want {
				t.Errorf("%s, step %d: got %q, from a snapshot %q, want %q", name, i, s.image.inherited[name], restored.inherited[name], step.want)
			}
		}
	}
}

func TestInheritedMinISRReachesPartitions(t *testing.T) {
	const name = "min.insync.replicas"
	s, three := newRoleScene(t), nodeSetting(7, name, "3")
	if s.image.LacksNodeSettings(7, three.Settings) {
		t.Error("settings are recorded before the upgrade is finalized")
	}
	s.rejects(ErrNotFinalized, three)
	s.accepts(RaiseLevel{Level: LevelMax})
	registered := s.topic("t").Partitions[0].MinISR
	for i, step := range []struct {
		command Command
		want    int32
	}{
		{three, registered}, // the brokers may have chosen theirs
		{nodeSetting(0, name, "2"), registered},
		{RecordNodeSettings{ID: 0}, 3},
		{SetRole{ID: 7, Role: RoleCombined}, registered},
	} {
		if s.accepts(step.command); s.topic("t").Partitions[0].MinISR != step.want || registered == 3 {
			t.Errorf("step %d: got %d, want %d", i, s.topic("t").Partitions[0].MinISR, step.want)
		}
	}
}

func TestNodeSettingsFixture(t *testing.T) {
	s, command := newRoleScene(t), nodeSetting(7, "num.partitions", "6")
	before, frame := s.image, AppendCommand(nil, command)
	s.accepts(RaiseLevel{Level: LevelMax}, command, RecordNodeSettings{ID: 1})
	var section encoder
	encodeNodeSettings(&section, s.image)
	if want, _ := os.ReadFile("testdata/node-settings-8.hex"); fmt.Sprintf("%x\n%x\n", frame, section.dst) != string(want) {
		t.Errorf("the stored format changed:\n%x\n%x", frame, section.dst)
	}
	if decoded, err := DecodeCommand(frame); err != nil || !reflect.DeepEqual(decoded, command) {
		t.Errorf("the command is read as %v: %v", decoded, err)
	}
	image, err := DecodeImage(AppendImage(nil, s.image))
	if err != nil || image.LacksNodeSettings(1, nil) || !image.LacksNodeSettings(2, nil) || !slices.Contains(Diff(before, image).BrokerConfigsChanged, EveryBroker) {
		t.Errorf("the snapshot is read differently: %v", err)
	}
}

func TestControllersKnowOfSecuredBrokers(t *testing.T) {
	s, secured := newRoleScene(t), nodeSetting(4, SecuredSetting, "true")
	if !s.image.MayHaveSecuredBroker() {
		t.Error("brokers that cannot record their settings count as open")
	}
	if s.accepts(RaiseLevel{Level: LevelMax}); !s.image.LacksNodeSettings(4, secured.Settings) {
		t.Error("a secured broker would not record that")
	}
	if !s.image.MayHaveSecuredBroker() {
		t.Error("brokers without a record count as open")
	}
	for _, b := range s.image.Brokers() {
		s.accepts(RecordNodeSettings{ID: b.ID})
	}
	if s.accepts(secured); !s.image.MayHaveSecuredBroker() {
		t.Error("the record is ignored")
	}
	if s.accepts(RecordNodeSettings{ID: 4}); s.image.MayHaveSecuredBroker() {
		t.Error("a broker that restarted without security counts as secured")
	}
}

func TestSecuredSettingFixture(t *testing.T) {
	checkNodeSettingFixture(t, "testdata/node-secured-8.hex", nodeSetting(4, SecuredSetting, "true"))
	checkNodeSettingFixture(t, "testdata/node-protections-8.hex", nodeSetting(4, ProtectionsSetting, "clients.sasl,peer.tls"))
}

func checkNodeSettingFixture(t *testing.T, path string, command Command) {
	frame := AppendCommand(nil, command)
	if want, err := os.ReadFile(path); fmt.Sprintf("%x\n", frame) != string(want) {
		t.Errorf("the stored format changed (%v):\n%x", err, frame)
	}
	if decoded, err := DecodeCommand(frame); err != nil || !reflect.DeepEqual(decoded, command) {
		t.Errorf("the command is read as %v: %v", decoded, err)
	}
}
