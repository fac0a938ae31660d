package cluster

import (
	"slices"
	"testing"

	"ringlog/meta"
)

func TestRoleIsCheckedBeforeJoining(t *testing.T) {
	dedicated, old := Role{meta.RoleController, true}, threeVoters(t)
	image := applied(t, old, meta.RaiseLevel{Level: meta.LevelRecovery}, meta.SetRole{ID: 2, DirectoryID: member(2).DirectoryID, Role: meta.RoleController})
	expect(t, "empty directory", dedicated.check(meta.NewImage(), 2), "")
	expect(t, "level 1", dedicated.check(old, 4), "upgrade finalize")
	expect(t, "restart", dedicated.check(image, 2), "")
	expect(t, "forgotten setting", Role{}.check(image, 2), "start it with process.roles=controller")
	expect(t, "both roles", Role{meta.RoleCombined, true}.check(image, 2), "")

}

func TestRejoinIgnoresAClusterThatWasFoundedAgain(t *testing.T) {
	stored, founded, recovered := threeVoters(t), see(2, "foreign serving"), see(3, "foreign serving")
	restored := founded
	original := see(2, "foreign serving moved")
	recovered.Recovered, founded.DirectoryID = true, [16]byte{0xff}
	for _, c := range []struct {
		name   string
		stored *meta.Image
		seen   sighting
		marked bool
		joins  bool
		want   string
	}{
		{"founded again", stored, founded, true, false, "founded separately"},
		{"restored to before the recovery", stored, restored, true, true, ""},
		{"the original of a copy", stored, original, true, false, "founded separately"},
		{"restored, without --join", stored, restored, false, false, ""},
		{"recovered", stored, recovered, true, true, ""},
		{"recovered, without --join", stored, recovered, false, false, ""},
		{"same generation", stored, see(2, "serving"), true, true, ""},
		{"unreadable metadata", meta.NewImage(), founded, true, true, ""},
	} {
		nodes, err := view{member(1), c.stored, []sighting{c.seen}}.rejoinable(c.marked)
		if expect(t, c.name, err, c.want); (len(nodes) > 0) != c.joins {
			t.Errorf("%s: it would join %v", c.name, nodes)
		}
	}
	recovered.HasQuorum = false
	if nodes, _ := (view{member(1), stored, []sighting{restored, recovered}}).rejoinable(true); len(nodes) != 1 || !nodes[0].Recovered {
		t.Errorf("beside a recovered node it would join %v", nodes)
	}
}

func TestRecoveredNodeJoinsOnlyItsOwnPast(t *testing.T) {
	recoverWith := func(r meta.Recovery, brokers bool) *meta.Image {
		stored := threeVoters(t)
		if brokers {
			stored = applied(t, stored, meta.StartBroker{ID: 2, Host: "two", Port: 9092, DirectoryID: member(2).DirectoryID})
		}
		r.DirectoryID, r.Generation = member(1).DirectoryID, [16]byte{1}
		image, err := meta.NewSurvivorHistory(1, stored).Recover(r)
		if err != nil {
			t.Fatal(err)
		}
		return image
	}
	self, restored := member(1), see(2, "foreign serving")
	self.Generation, self.Recovered = [16]byte{1}, true
	own, image := see(3, "serving"), recoverWith(meta.Recovery{}, true)
	own.Generation = self.Generation
	for _, c := range []struct {
		name  string
		image *meta.Image
		seen  []sighting
		joins bool
	}{
		{"restored", image, []sighting{restored}, true},
		{"not among the peers", image, []sighting{see(2, "foreign serving unlisted")}, false},
		{"its own generation serves", image, []sighting{restored, own}, false},
		{"the original of a copy", recoverWith(meta.Recovery{Copy: true}, true), []sighting{restored}, false},
		{"never registered", recoverWith(meta.Recovery{}, false), []sighting{restored}, false},
	} {
		nodes, _ := view{self, c.image, c.seen}.rejoinable(true)
		if joins := slices.ContainsFunc(nodes, func(s sighting) bool { return s.NodeID == 2 }); joins != c.joins {
			t.Errorf("%s: joins is %t", c.name, joins)
		}
	}
	if alone := (view{self, image, []sighting{restored}}).withoutOlderGenerations(); len(alone) != 1 {
		t.Error("the only voter waits for an election")
	}
	if left := (view{self, threeVoters(t), []sighting{restored, own}}).withoutOlderGenerations(); len(left) != 1 || left[0].NodeID != own.NodeID {
		t.Errorf("while its voters may be electing, it considers %v", left)
	}
}

func TestRefusalFromStoredMetadataHasAWayOut(t *testing.T) {
	stored := applied(t, threeVoters(t), meta.RaiseLevel{Level: meta.LevelRecovery}, meta.SetRole{ID: 2, DirectoryID: member(2).DirectoryID, Role: meta.RoleController})
	expect(t, "former voter", Role{meta.RoleBroker, true}.checkStored(stored, 2), "start it once with process.roles=controller")
	expect(t, "unchanged role", Role{meta.RoleController, true}.checkStored(stored, 2), "")
}
