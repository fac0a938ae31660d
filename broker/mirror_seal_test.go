package broker_test

import (
	"testing"

	"ringlog/broker"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replica"
)

// A follower with mirrored batches beyond the sealed end could lead later, and serve them as part of the promoted topic.
func TestSealWaitsUntilEveryPossibleLeaderHasTheSameLog(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.commit(meta.RaiseLevel{Level: meta.LevelMax})
		c.commit(meta.PutMirror{Mirror: meta.Mirror{Name: "east", SourceClusterID: "source"}})
		mirror, _ := c.nodes[1].Image().Mirror("east")
		topic, err := c.nodes[1].PrepareTopic(broker.TopicSpec{Name: "copy", Partitions: -1, ReplicationFactor: -1, Replicas: [][]int32{{1, 2, 3}}})
		c.check(err)
		c.commit(meta.AddMirrorTopics{Mirror: "east", MirrorID: mirror.ID, Create: meta.CreateTopics{Topics: []meta.NewTopic{topic}}, SourceIDs: make([]meta.TopicID, 1)})
		logOn := func(n *rigNode) *broker.MirrorLog {
			log, err := n.MirrorLog(topic.ID, 0, n.topic("copy").Partitions[0].LeaderEpoch)
			c.check(err)
			return log
		}
		expectEnds := func(want [3]int64) {
			c.Helper()
			var got [3]int64
			for i, n := range c.nodes[1:] {
				_, got[i], _ = n.LogEnd(topic.ID, 0)
			}
			if got != want {
				c.Fatalf("the logs end at %v, want %v", got, want)
			}
		}
		seal := func() (int64, error) {
			end, _, err := logOn(c.nodes[2]).Seal(c.Context(), nil) // no transaction is open
			return end, err
		}

		c.nodes[2].frames.shut()
		logOn(c.nodes[1]).Append([]record.Batch{plainRecord()}, func() {}, func(error) {})
		settle()
		c.nodes[3].frames.shut()
		c.elect("copy", 2)
		c.nodes[2].frames.open()
		settle()
		expectEnds([3]int64{0, 0, 1})
		_, err = seal()
		c.expectError(err, replica.ErrTimedOut)

		c.heal()
		if end, err := seal(); err != nil || end != 0 {
			c.Fatalf("sealed at offset %d, %v", end, err)
		}
		expectEnds([3]int64{})
	})
}
