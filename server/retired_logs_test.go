package server

import (
	"testing"

	"ringlog/meta"
)

func TestOnlyRetiredLogsOfTheSameHistoryAreCompared(t *testing.T) {
	two, apply := levelTwo(t)
	id := meta.TopicID{1}
	two = apply(two, meta.CreateTopics{Topics: []meta.NewTopic{{Name: "a", ID: id, LogIDs: []meta.LogID{{1, 1}}, Replicas: [][]int32{{1, 2, 3}}}}})
	own := apply(two, meta.RaiseLevel{Level: meta.LevelMax})
	topic, _ := own.TopicByID(id)
	log, _ := topic.Partitions[0].Log(3)
	b, _ := own.Broker(3)
	replaced := apply(own, meta.FenceBroker{ID: 3, Epoch: b.Epoch}, meta.JoinCluster{ID: 3, DirectoryID: [16]byte{1}, PeerAddress: "a"})

	got := retiredLogs(3, []*meta.Image{own}, replaced)
	if want := (meta.LogOrigin{Topic: id, Standing: meta.StandingDisputed, Since: 1}); len(got) != 1 || got[log.ID].Origin != want || got[log.ID].Label != "a-0" {
		t.Errorf("retired logs: %v", got)
	}
	for name, c := range map[string]struct {
		earlier []*meta.Image
		current *meta.Image
	}{
		"not retired":            {[]*meta.Image{own}, own},
		"no revisions":           {[]*meta.Image{two}, replaced},
		"a lost change":          {[]*meta.Image{apply(own, createUser("u"))}, replaced},
		"a lost restart":         {[]*meta.Image{apply(own, meta.SkipProducerIDs{Count: 1 << 25})}, replaced},
		"a fork in another file": {[]*meta.Image{apply(own, createUser("u")), own}, replaced},
	} {
		if got := retiredLogs(3, c.earlier, c.current); len(got) > 0 {
			t.Errorf("%s: %v", name, got)
		}
	}
}
