package server

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"ringlog/meta"
)

func TestForeignDeletions(t *testing.T) {
	two, apply := levelTwo(t)
	create := func(n byte) meta.Command {
		return meta.CreateTopics{Topics: []meta.NewTopic{{Name: string('a' + n), ID: meta.TopicID{n}, LogIDs: []meta.LogID{{n, 1}}, Replicas: [][]int32{{1}}}}}
	}
	remove := func(n byte) meta.Command { return meta.DeleteTopics{IDs: []meta.TopicID{{n}}} }
	early := apply(two, create(1))
	topic, _ := early.TopicByID(meta.TopicID{1})
	log, _ := topic.Partitions[0].Log(1)
	shared := apply(two, meta.RaiseLevel{Level: meta.LevelMax}, create(1), create(2), create(3), remove(3))
	quorum := apply(shared, remove(1))
	for name, c := range map[string]struct {
		stored, quorum *meta.Image
		discarded      bool
		want           []meta.LogID
	}{
		"only the quorum's deletion":         {shared, quorum, false, []meta.LogID{{1}}},
		"not a discarded topic":              {apply(shared, create(4)), quorum, true, []meta.LogID{{1}}},
		"unreadable metadata":                {nil, quorum, false, []meta.LogID{{1}, {3}}},
		"a tombstone without an origin":      {early, apply(early, remove(1)), true, []meta.LogID{log.ID}},
		"a tombstone that both have":         {apply(early, remove(1)), apply(early, remove(1)), false, nil},
		"a deletion that is no longer known": {early, two, false, []meta.LogID{{1}}},
	} {
		got := foreignDeletions(c.stored, c.quorum, c.discarded)
		if slices.SortFunc(got, func(a, b meta.LogID) int { return bytes.Compare(a[:], b[:]) }); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}

	self, _ := shared.Broker(1)
	restarted := apply(shared, meta.StartBroker{ID: 1, PreviousEpoch: self.Epoch})
	for name, c := range map[string]struct {
		stored, committed, current *meta.Image
		want                       []meta.LogID
	}{
		"only down":                  {shared, shared, quorum, nil},
		"a registration in flight":   {restarted, shared, quorum, nil},
		"a commit that was not seen": {restarted, shared, apply(restarted, remove(1)), nil},
		"an unknown registration":    {restarted, restarted, quorum, []meta.LogID{{1}}},
		"a forgotten registration":   {shared, shared, apply(restarted, remove(1)), []meta.LogID{{1}}},
	} {
		if got := missedDeletions(1, c.stored, c.committed, c.current); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}

	s := &Server{config: new(resolved)}
	s.config.DataDir, s.config.nodeID = t.TempDir(), 1
	moved := apply(early, meta.RaiseLevel{Level: meta.LevelMax}, remove(1))
	mustSucceed(t, s.distrustRemovals(nil, moved, false))
	if doubted, err := readIDs(s.config.DataDir, doubtedName); err != nil || !maps.Equal(doubted, map[meta.LogID]bool{log.ID: true}) {
		t.Errorf("doubted %v: %v", doubted, err)
	}
	if ids, err := readIDs(s.config.DataDir, "foreign-deletions"); err != nil || !maps.Equal(ids, map[meta.LogID]bool{{1}: true}) {
		t.Errorf("recorded %v: %v", ids, err)
	}
}
