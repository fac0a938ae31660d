package client

import wire "ringlog/internal/nativewire"

// stickyBytesMin is how much goes to one partition before records without a key move on to the next.
const stickyBytesMin = 16 << 10

// topicState is a producer's state for one topic.
type topicState struct {
	*wire.Topic
	partitions  []*partition
	sticky      int
	stickyBytes int
	deleted     bool
}

// stickyPartition changes partitions only between batches, and skips those that are failing.
func (t *topicState) stickyPartition(bytes, batchBytes int) *partition {
	for range t.partitions {
		p := t.partitions[t.sticky]
		if p.leader != "" && !p.backoff && (t.stickyBytes < stickyBytesMin || p.openBatch(bytes, batchBytes) != nil) {
			break
		}
		t.sticky, t.stickyBytes = (t.sticky+1)%len(t.partitions), 0
	}
	t.stickyBytes += bytes
	return t.partitions[t.sticky]
}
