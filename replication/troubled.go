package replication

import (
	"iter"
	"maps"
	"slices"

	"ringlog/meta"
)

// troubledTopics tracks the topics that have a leaderless, disputed or reviewed partition. It examines only the topics that
// changed since the previous image.
type troubledTopics struct {
	image *meta.Image
	names map[string]bool
}

// partitions advances to image and iterates over all partitions of its troubled topics, in order.
func (t *troubledTopics) partitions(image *meta.Image) iter.Seq2[*meta.Topic, *meta.Partition] {
	if t.image == nil {
		t.image, t.names = meta.NewImage(), make(map[string]bool)
	}
	delta := meta.Diff(t.image, image)
	t.image = image
	for _, topic := range delta.TopicsDeleted {
		delete(t.names, topic.Name)
	}
	for _, topic := range slices.Concat(delta.TopicsCreated, delta.TopicsChanged) {
		delete(t.names, topic.Name)
		for i := range topic.Partitions {
			if p := &topic.Partitions[i]; p.Leader == meta.NoLeader || len(p.Disputes)+len(p.Reviews) > 0 {
				t.names[topic.Name] = true
				break
			}
		}
	}
	return func(yield func(*meta.Topic, *meta.Partition) bool) {
		for _, name := range slices.Sorted(maps.Keys(t.names)) {
			topic, _ := image.Topic(name)
			for i := range topic.Partitions {
				if !yield(topic, &topic.Partitions[i]) {
					return
				}
			}
		}
	}
}
