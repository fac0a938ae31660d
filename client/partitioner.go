package client

import (
	"context"
	"fmt"
	"math"
	"time"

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

// slowPartitionMargin is how much longer than its peers a partition may keep a batch waiting, and still get records
// without a key.
const slowPartitionMargin = 250 * time.Millisecond

// topicState is a producer's state for one topic.
type topicState struct {
	*wire.Topic
	partitions  []*partition
	sticky      int
	stickyBytes int
	deleted     bool
}

// stickyPartition changes partitions only between batches, and skips those that are failing or slow.
func (t *topicState) stickyPartition(bytes, batchBytes int) *partition {
	for range t.partitions {
		p := t.partitions[t.sticky]
		if !p.failing() && !p.slow && (t.stickyBytes < stickyBytesMin || !p.connecting() && p.openBatch(bytes, batchBytes) != nil) {
			break
		}
		t.sticky, t.stickyBytes = (t.sticky+1)%len(t.partitions), 0
	}
	t.stickyBytes += bytes
	return t.partitions[t.sticky]
}

// failing is false again once the queue is empty, so that a single record finds out whether the partition has recovered.
func (p *partition) failing() bool {
	return p.leader == "" || p.backoff || p.lastErr != nil && len(p.queue) > 0
}

func (p *partition) connecting() bool { return p.inFlight > 0 && !p.conn.established.Load() }

// markSlow finds the partitions whose leader is silent or far behind, long before a request to it fails. It compares
// them with the fastest one, because a narrow link delays them all.
func (t *topicState) markSlow(now time.Time) {
	shortest := time.Duration(math.MaxInt64)
	for _, p := range t.partitions {
		if !p.failing() {
			shortest = min(shortest, p.waited(now))
		}
	}
	for _, p := range t.partitions {
		p.slow = (p.waited(now)-slowPartitionMargin)/2 > shortest
	}
}

// waited returns for how long the oldest batch has been due.
func (p *partition) waited(now time.Time) time.Duration {
	if len(p.queue) == 0 {
		return 0
	}
	return max(now.Sub(p.queue[0].created)-p.producer.linger.duration, 0)
}
