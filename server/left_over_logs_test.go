package server

import (
	"testing"

	"ringlog/meta"
)

func TestReplicaIsNotLeftOverWhileItsTopicExists(t *testing.T) {
	image, apply := levelTwo(t)
	stored := apply(image, meta.CreateTopics{Topics: []meta.NewTopic{{Name: "a", ID: meta.TopicID{1}, LogIDs: []meta.LogID{{1}}, Replicas: [][]int32{{1}}}}})
	topic, _ := stored.TopicByID(meta.TopicID{1})
	log, _ := topic.Partitions[0].Log(1)
	if explainedLogs(1, stored, stored, among(nil))[log.ID] {
		t.Error("a replica of an existing topic is left over")
	}
	removing := apply(stored, meta.DeleteTopics{IDs: []meta.TopicID{{1}}})
	if explainedLogs(1, removing, stored, among(nil))[log.ID] || !explainedLogs(1, removing, image, among(nil))[log.ID] {
		t.Error("a log with a tombstone must be left over only if its topic is gone")
	}
	if !explainedLogs(1, stored, image, among(nil))[log.ID] {
		t.Error("a replica of a deleted topic is not left over")
	}
	if explainedLogs(1, stored, image, among(map[meta.LogID]bool{{1}: true}))[log.ID] || explainedLogs(1, removing, image, among(recordedDeletions(removing)))[log.ID] {
		t.Error("a log of a foreign deletion is left over")
	}
	stored = apply(apply(image, meta.RaiseLevel{Level: meta.LevelMax}),
		meta.CreateTopics{Topics: []meta.NewTopic{{Name: "b", ID: meta.TopicID{2}, LogIDs: []meta.LogID{{3}}, Replicas: [][]int32{{1}}}}})
	removing = apply(stored, meta.DeleteTopics{IDs: []meta.TopicID{{2}}})
	if explainedLogs(1, removing, image, among(map[meta.LogID]bool{{2}: true}))[removing.Tombstones()[0].LogID] {
		t.Error("a log whose tombstone names a foreign deletion's topic is left over")
	}
}

func among(ids map[meta.LogID]bool) func(meta.LogID) bool {
	return func(id meta.LogID) bool { return ids[id] }
}

func TestMissedDeletionBeforeFinalizationIsOnlyAWarning(t *testing.T) {
	two, apply := levelTwo(t)
	create := func(id byte) meta.Command {
		return meta.CreateTopics{Topics: []meta.NewTopic{{Name: "a", ID: meta.TopicID{id}, LogIDs: []meta.LogID{{id, 1}}, Replicas: [][]int32{{1}}}}}
	}
	own := apply(two, create(1))
	deleted := apply(own, meta.DeleteTopics{IDs: []meta.TopicID{{1}}}, createUser("u"))
	log := deleted.Tombstones()[0].LogID
	for name, c := range map[string]struct {
		snapshot        *meta.Image
		leftOver, minor bool
	}{
		"deleted":                 {deleted, true, true},
		"created again":           {apply(deleted, create(2)), true, true},
		"only another change":     {apply(own, createUser("u")), false, true},
		"gone without a deletion": {apply(two, createUser("u")), false, false},
	} {
		s := unstartedServer(t, t.TempDir())
		mustSucceed(t, s.metadata.prepareForSnapshot(own, c.snapshot, func() (string, error) { return "copy", nil }))
		restarted := unstartedServer(t, s.config.DataDir)
		restarted.metadata.findLeftOverLogs(nil)
		mustSucceed(t, restarted.metadata.loadReplaced())
		for _, s := range []*Server{s, restarted} {
			if leftOver, minor := s.metadata.leftOver.has(log), s.metadata.replaced.report.Load().Minor; leftOver != c.leftOver || minor != c.minor {
				t.Errorf("%s: left over %t, minor %t", name, leftOver, minor)
			}
		}
		if c.leftOver && !s.metadata.foreign.contains(log) {
			t.Errorf("%s: the broker would delete the log", name)
		}
	}
}
