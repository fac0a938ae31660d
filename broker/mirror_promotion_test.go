package broker_test

import (
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/engine/replica"
	"ringlog/meta"
	"ringlog/record"
)

// createMirror creates the mirror "east" with the topic "copy", which broker 1 leads.
func (c *clusterRig) createMirror(configs map[string]string) *broker.Topic {
	c.commit(meta.PutMirror{Mirror: meta.Mirror{Name: "east", SourceClusterID: "source"}})
	mirror, _ := c.nodes[1].Image().Mirror("east")
	topic, err := c.nodes[1].PrepareTopic(broker.TopicSpec{Name: "copy", Partitions: -1, ReplicationFactor: -1, Replicas: [][]int32{{1, 2, 3}}, Configs: configs})
	c.check(err)
	c.commit(meta.AddMirrorTopics{Mirror: "east", MirrorID: mirror.ID, Create: meta.CreateTopics{Topics: []meta.NewTopic{topic}}, SourceIDs: make([]meta.TopicID, 1)})
	return c.nodes[1].topic("copy")
}

func (n *rigNode) mirrorLog() *broker.MirrorLog {
	topic := n.topic("copy")
	log, err := n.MirrorLog(topic.ID, 0, topic.Partitions[0].LeaderEpoch)
	n.rig.check(err)
	return log
}

// mirror appends a batch from the source, and does not wait for its commit.
func (n *rigNode) mirror(batch record.Batch) {
	n.mirrorLog().Append([]record.Batch{batch}, func() {}, func(error) {})
	settle()
}

// A follower with mirrored batches beyond the sealed end could lead later, and serve them as part of the promoted topic.
func TestSealWaitsUntilEveryPossibleLeaderHasTheSameLog(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.commit(meta.RaiseLevel{Level: meta.LevelMax})
		topic := c.createMirror(nil)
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
			end, _, err := c.nodes[2].mirrorLog().Seal(c.Context(), nil) // no transaction is open
			return end, err
		}

		c.nodes[2].frames.shut()
		c.nodes[1].mirror(plainRecord())
		c.nodes[3].frames.shut()
		c.elect("copy", 2)
		c.nodes[2].frames.open()
		settle()
		expectEnds([3]int64{0, 0, 1})
		_, err := seal()
		c.expectError(err, replica.ErrTimedOut)

		c.heal()
		if end, err := seal(); err != nil || end != 0 {
			c.Fatalf("sealed at offset %d, %v", end, err)
		}
		expectEnds([3]int64{})
	})
}

// A replica that starts at the end of the remote log takes its producer state from there. The producer ids of mirrored
// batches are the source's, and this cluster may issue them too.
func TestTieredProducerStateBeginsAtThePromotionEpoch(t *testing.T) {
	const sourceProducer, localProducer = 7, 8
	withTieredCluster(t, meta.LevelMax, func(c tieredRig) {
		first, next := c.nodes[1], c.nodes[3]
		firstBatch := func(producer int64) record.Batch {
			return oneRecord(record.BuilderOptions{Idempotent: true, ProducerID: producer})
		}
		offsetOf := func(n *rigNode, batch record.Batch) int64 {
			p := n.send(batch, toTopic(n.topic("copy"), 0))
			c.check(p.result())
			settle()
			return p.Parts[0].BaseOffset
		}
		id := c.createMirror(map[string]string{"remote.storage.enable": "true", "segment.ms": "1", "local.retention.bytes": "0"}).ID
		first.mirror(firstBatch(sourceProducer))
		mirror, _ := first.Image().Mirror("east")
		c.commit(meta.ChangeMirror{Mirror: "east", MirrorID: mirror.ID, Op: meta.MirrorStop, Topics: []meta.TopicID{id}})
		epoch := first.topic("copy").Partitions[0].LeaderEpoch
		c.commit(meta.ReportMirror{Reports: []meta.MirrorReport{{Topic: id, LeaderEpoch: epoch, State: meta.MirrorPartition{SealedEpoch: epoch}}}})
		offsetOf(first, firstBatch(localProducer))
		pass(20 * time.Second)

		c.loseLog(next, "copy")
		if pass(2 * time.Second); next.LocalStart("copy") != 2 {
			c.Fatalf("the new replica starts at offset %d: %+v", next.LocalStart("copy"), first.Tiers().Status(c.Context(), "copy"))
		}
		c.elect("copy", next.NodeID())
		if got := offsetOf(next, firstBatch(localProducer)); got != 1 {
			c.Errorf("a retry got offset %d, want that of the original, 1", got)
		}
		if got := offsetOf(next, firstBatch(sourceProducer)); got != 2 {
			c.Errorf("a new batch was dropped as a retry of offset %d", got)
		}
	})
}
