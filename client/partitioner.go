package client

import (
	"encoding/binary"
	"math"

	wire "ringlog/internal/nativewire"
)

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

// partitionOfKey agrees with the default partitioner of Kafka's Java client.
func partitionOfKey(key []byte, partitions int) int {
	return int(murmur2(key) & math.MaxInt32 % uint32(partitions))
}

func murmur2(data []byte) uint32 {
	const seed, multiplier = 0x9747b28c, 0x5bd1e995
	h := seed ^ uint32(len(data))
	for ; len(data) >= 4; data = data[4:] {
		k := binary.LittleEndian.Uint32(data) * multiplier
		h = h*multiplier ^ (k^k>>24)*multiplier
	}
	if len(data) > 0 {
		for i, b := range data {
			h ^= uint32(b) << (8 * i)
		}
		h *= multiplier
	}
	h = (h ^ h>>13) * multiplier
	return h ^ h>>15
}
