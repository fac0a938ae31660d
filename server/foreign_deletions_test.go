package server

import (
	"bytes"
	"log/slog"
	"maps"
	"slices"
	"testing"

	"ringlog/meta"
	"ringlog/server/internal/nodedir"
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

	s := unstartedServer(t, t.TempDir())
	moved := apply(early, meta.RaiseLevel{Level: meta.LevelMax}, remove(1))
	mustSucceed(t, s.metadata.distrustRemovals(nil, moved, false))
	if doubted, err := nodedir.ReadIDs(s.config.DataDir, nodedir.DoubtedLogs); err != nil || !maps.Equal(doubted, map[meta.LogID]bool{log.ID: true}) {
		t.Errorf("doubted %v: %v", doubted, err)
	}
	if ids, err := nodedir.ReadIDs(s.config.DataDir, "foreign-deletions"); err != nil || !maps.Equal(ids, map[meta.LogID]bool{{1}: true}) {
		t.Errorf("recorded %v: %v", ids, err)
	}
}

func TestSnapshotWithoutRevisionsKeepsTheLogsOfItsDeletions(t *testing.T) {
	two, apply := levelTwo(t)
	own := apply(two, meta.CreateTopics{Topics: []meta.NewTopic{{Name: "a", ID: meta.TopicID{1}, LogIDs: []meta.LogID{{1, 1}}, Replicas: [][]int32{{1}}}}})
	snapshot := apply(own, meta.DeleteTopics{IDs: []meta.TopicID{{1}}})
	deletion, dir, logger := snapshot.Tombstones()[0].DeletionID(), t.TempDir(), slog.New(slog.DiscardHandler)
	s := unstartedServer(t, dir)
	mustSucceed(t, s.metadata.prepareForSnapshot(own, snapshot, nil))
	if !s.metadata.foreign.contains(deletion) {
		t.Error("the running broker would delete the log")
	}
	mustSucceed(t, s.metadata.foreign.load(dir, own, nil, logger)) // the snapshot is not applied yet
	var restarted foreignSet
	for crashes := 1; crashes <= 2; crashes++ {
		if mustSucceed(t, restarted.load(dir, snapshot, nil, logger)); !restarted.contains(deletion) {
			t.Errorf("the broker would delete the log after crash %d", crashes)
		}
	}
	reported := apply(snapshot, meta.RemoveTombstones{Broker: 1, LogIDs: []meta.LogID{deletion}})
	mustSucceed(t, restarted.load(dir, reported, nil, logger))
	if ids, err := nodedir.ReadIDs(dir, nodedir.ForeignDeletions); err != nil || len(ids) > 0 {
		t.Errorf("the file keeps %v: %v", ids, err)
	}
	mustSucceed(t, restarted.add(dir, snapshot, []meta.LogID{{1}}))
	if mustSucceed(t, restarted.load(dir, own.WithIndex(snapshot.Index), nil, logger)); restarted.contains(meta.LogID{1}) {
		t.Error("a later deletion of a topic that exists would keep its logs")
	}
}
