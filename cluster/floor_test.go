package cluster

import (
	"errors"
	"testing"

	"ringlog/cluster/peer"
	"ringlog/meta"
)

func TestOlderReleasesStopAStartingNode(t *testing.T) {
	node := func(id int32, level meta.FeatureLevel, hasQuorum bool) sighting {
		return sighting{Identity: peer.Identity{NodeID: id, Level: int16(level), HasQuorum: hasQuorum}}
	}
	const older, oldest = meta.LevelPeerMin - 1, 0
	empty, below := meta.NewImage(), threeVoters(t)
	fenced := applied(t, below, meta.RaiseLevel{Level: meta.LevelFloor}) // no broker has registered
	alive := applied(t, fenced, meta.StartBroker{ID: 3, DirectoryID: member(3).DirectoryID, Host: "host", Port: 1})
	straggler := []sighting{node(2, meta.LevelMax, false), node(3, older, false)}
	for name, c := range map[string]struct {
		image *meta.Image
		seen  []sighting
		stops bool
	}{
		"peers of 0.8.0":                   {below, []sighting{node(2, meta.LevelPeerMin, true), node(3, meta.LevelMax, false)}, false},
		"an older cluster":                 {fenced, []sighting{node(2, older, true)}, true},
		"older founders":                   {empty, []sighting{node(2, older, false)}, true},
		"older brokers without a quorum":   {alive, straggler, true},
		"an unfinished upgrade to 0.8.0":   {fenced, []sighting{node(2, meta.LevelPeerMin, true), node(3, older, true)}, true},
		"a member that returns too old":    {alive, []sighting{node(2, meta.LevelMax, true), node(3, older, false)}, false},
		"a restart beside such a member":   {fenced, straggler, false},
		"one that a raise would terminate": {below, []sighting{node(2, meta.LevelPeerMin, true), node(3, oldest, false)}, true},
	} {
		if err := checkReleases(c.image, c.seen); errors.Is(err, errOlderRelease) != c.stops {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestOnlyWeakeningSettingsStopTheRaise(t *testing.T) {
	harmless := map[string]string{"num.partitions": "6", "unclean.leader.election.enable": "false", "min.insync.replicas": "2"}
	expect(t, "harmless", checkWeakening(map[int32]map[string]string{1: harmless, 2: nil}), "")
	weakening := map[string]string{"unclean.leader.election.enable": "true", "min.insync.replicas": "1"}
	expect(t, "weakening", checkWeakening(map[int32]map[string]string{1: harmless, 2: weakening}),
		": min.insync.replicas=1 on node 2, unclean.leader.election.enable=true on node 2;")
}

func TestTwoRaisesOfOneBackupAreDifferentRevisions(t *testing.T) {
	backup := threeVoters(t)
	first, second := applied(t, backup, floorCommand(backup)), applied(t, backup, floorCommand(backup))
	if !second.LacksChangesOf(first) || second.Generation() != backup.Generation() {
		t.Errorf("revisions %v and %v, generation %x", first.Revision(), second.Revision(), second.Generation())
	}
}
