package lagwatch

import (
	"testing"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/group"
	"ringlog/meta"
)

func TestPartitionsBeyondTheLagLimitAreUnobserved(t *testing.T) {
	image, orders := meta.NewImage(), meta.NewTopic{Name: "orders", ID: meta.TopicID{1}, LogIDs: []meta.LogID{{1}}, Replicas: [][]int32{{1}}}
	for _, command := range []meta.Command{meta.FormatCluster{ClusterID: "c"}, meta.StartBroker{ID: 1}, meta.CreateTopics{Topics: []meta.NewTopic{orders}}} {
		var err error
		if image, _, _, err = meta.Apply(image, image.Index+1, command); err != nil {
			t.Fatal(err)
		}
	}
	n := &node.Node{NodeID: 1, Closing: t.Context()}
	table := n.Init(nil)
	for topic := range image.Topics() {
		table.Put(node.NewTopic(topic, meta.TopicConfig{}))
	}
	table.Publish(image, nil)
	w := New(n, nil, nil, nil, 0, nil)
	for members := range 2 {
		w.look.begin()
		look := w.look.group(t.Context(), &group.GroupPositions{Topics: []group.TopicPositions{{Topic: "orders"}}, Activity: group.Activity{Members: members}}, false)
		if len(look.Topics) != members || members > 0 && look.Topics[0].Unobserved != 1 {
			t.Errorf("with %d members: %+v", members, look.Topics)
		}
	}
}

func TestLaggingHighWatermarkPutsNoGroupPastTheEnd(t *testing.T) {
	for committed, want := range map[int64]int64{-1: 5, 3: 5, 7: 7, 9: 9, 10: 5} {
		if end := observedEnd(engine.Frontiers{HighWatermark: 5, Next: 9}, committed); end != want {
			t.Errorf("committed %d: end %d, want %d", committed, end, want)
		}
	}
}
