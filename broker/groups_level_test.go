package broker_test

import (
	"testing"

	"ringlog/broker"
	"ringlog/meta"
)

func TestCoordinatorsStoreTopicNamesWhenTheLevelIsFinalized(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		end := func() int64 {
			settle()
			n := q.nodes[2]
			listed, err := n.ListOffset(q.Context(), n.topic(meta.OffsetsTopic), 0, broker.LeaderEpochAny, broker.TimestampLatest)
			q.check(err)
			return listed.Offset
		}
		before := end()
		if q.commit(meta.RaiseLevel{Level: meta.FeatureQueueTopics.Level()}); end() != before+1 {
			q.Errorf("the coordinator wrote %d records", end()-before)
		}
	})
}
