package server

import (
	"testing"

	"ringlog/meta"
)

func TestReplicaOfAnotherHistoryIsNotLeftOverWhileItsTopicExists(t *testing.T) {
	image, apply := levelTwo(t)
	stored := apply(image, meta.CreateTopics{Topics: []meta.NewTopic{{Name: "a", ID: meta.TopicID{1}, LogIDs: []meta.LogID{{1}}, Replicas: [][]int32{{1}}}}})
	topic, _ := stored.TopicByID(meta.TopicID{1})
	log, _ := topic.Partitions[0].Log(1)
	recovered, err := meta.NewSurvivorHistory(1, stored).Recover(meta.Recovery{Generation: [16]byte{1}})
	mustSucceed(t, err)
	for name, c := range map[string]struct {
		current            *meta.Image
		doubted, explained bool
	}{
		"the same history":    {stored, false, true},
		"a restored quorum":   {stored, true, false},
		"a recovered cluster": {recovered, false, false},
		"without the topic":   {image, true, true},
	} {
		if got := explainedLogs(1, stored, c.current, map[meta.LogID]bool{log.ID: c.doubted})[log.ID]; got != c.explained {
			t.Errorf("%s: left over is %t", name, got)
		}
	}
}
