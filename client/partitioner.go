package client

import (
	"context"
	"fmt"
	"math"

	"ringlog/internal/base/keyhash"
	wire "ringlog/internal/nativewire"
)

// AnyPartition is the result with which a ProducerConfig.Partitioner leaves the choice to the producer. It is not -1,
// which a signed hash yields by mistake.
const AnyPartition int32 = math.MinInt32

// DefaultPartition is the default ProducerConfig.Partitioner. It hashes a key as the Java client does. For a record
// without a key it returns AnyPartition: the producer then fills a batch of one available partition after another.
func DefaultPartition(r Record, partitions int32) int32 {
	if r.Key == nil || partitions <= 0 {
		return AnyPartition
	}
	return int32(keyhash.Partition(r.Key, int(partitions)))
}

// choosePartition calls the custom partitioner, without a lock.
func (p *Producer) choosePartition(ctx context.Context, r Record) (chosen int32, err error) {
	p.mu.Lock()
	var partitions int32
	t, err := p.admit(ctx, r.Topic, 0)
	if err == nil {
		partitions = int32(len(t.partitions))
	}
	p.mu.Unlock()
	if err != nil {
		return r.Partition, err
	}
	if err := p.client.contain("Partitioner", func() { chosen = p.config.Partitioner(r, partitions) }); err != nil {
		return r.Partition, fmt.Errorf("%w: %w", ErrInvalidRequest, err)
	}
	if chosen != AnyPartition && (chosen < 0 || chosen >= partitions) {
		return r.Partition, fmt.Errorf("%w: Partitioner returned %d, but topic %s has the partitions 0 to %d", ErrInvalidRequest, chosen, r.Topic, partitions-1)
	}
	return chosen, nil
}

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
