package native

import (
	"slices"
	"testing"

	"ringlog/group"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

// A classic group's assignment is whatever its leader sent, and offsets can outlive their topic.
func TestDescriptionOmitsPartitionsThatDoNotExist(t *testing.T) {
	topic := &meta.Topic{ID: meta.TopicID{1}}
	topic.Partitions = slices.Grow(topic.Partitions, 2)[:2]
	topics := map[string]*meta.Topic{"t": topic}

	assigned := []group.NamedPartitions{{Topic: "t", Partitions: []int32{-1, 1, 2}}, {Topic: "gone", Partitions: []int32{0}}}
	members := groupMembers([]group.MemberOverview{{Assigned: assigned}}, topics)
	if want := []wire.Partition{{Topic: topic.ID, Number: 1}}; !slices.Equal(members[0].Assigned, want) {
		t.Errorf("assigned %v, want %v", members[0].Assigned, want)
	}

	offsets := []group.OffsetFetchPartition{{Partition: 1, Offset: 5}, {Partition: 2, Offset: 6}}
	for id, want := range map[meta.TopicID][]int64{topic.ID: {-1, 5}, {}: {-1, 5}, {2}: {-1, -1}} {
		got := groupTopics([]group.OffsetFetchTopic{{Topic: "t", ID: id, Partitions: offsets}}, topics)[0].Committed
		if !slices.Equal(got, want) {
			t.Errorf("offsets of topic %v: %v, want %v", id, got, want)
		}
	}
}
