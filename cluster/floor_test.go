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
	for name, c := range map[string]struct {
		seen          []sighting
		raises, stops bool
	}{
		"peers of 0.8.0":                   {seen: []sighting{node(2, meta.LevelPeerMin, true), node(3, meta.LevelMax, false)}, raises: true},
		"an older cluster":                 {seen: []sighting{node(2, older, true)}, stops: true},
		"an older cluster without quorum":  {seen: []sighting{node(2, older, false)}, stops: true},
		"an unfinished upgrade to 0.8.0":   {seen: []sighting{node(2, meta.LevelPeerMin, true), node(3, older, true)}, stops: true},
		"a member that returns too old":    {seen: []sighting{node(2, meta.LevelMax, true), node(3, older, false)}},
		"one that a raise would terminate": {seen: []sighting{node(2, meta.LevelPeerMin, true), node(3, oldest, false)}, raises: true, stops: true},
	} {
		if err := checkReleases(c.seen, c.raises); errors.Is(err, errOlderRelease) != c.stops {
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
