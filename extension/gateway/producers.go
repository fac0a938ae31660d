package gateway

import (
	"context"
	"sync"

	"ringlog/broker"
	"ringlog/meta"
)

// Bounds of the idle producers and of the sequence numbers that they remember together.
const (
	idleProducersMax = 1024
	idleSequencesMax = 1 << 18
)

// producer makes an append idempotent, so that it can be retried after a leader change. It serves one append at a
// time, and is dropped after a failure because its sequence numbers are then unknown.
type producer struct {
	id        int64
	sequences map[partitionID]int32
}

type partitionID struct {
	topic  meta.TopicID
	number int32
}

// producers is a stack, so that few ids are in use and logs keep little producer state.
type producers struct {
	mu        sync.Mutex
	idle      []*producer
	sequences int
}

func (p *producers) take(ctx context.Context, b *broker.Broker) (*producer, error) {
	p.mu.Lock()
	if n := len(p.idle) - 1; n >= 0 {
		defer p.mu.Unlock()
		taken := p.idle[n]
		p.idle[n], p.idle, p.sequences = nil, p.idle[:n], p.sequences-len(taken.sequences)
		return taken, nil
	}
	p.mu.Unlock()
	id, err := b.InitProducerID(ctx)
	return &producer{id: id, sequences: map[partitionID]int32{}}, err
}

func (p *producers) put(used *producer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) < idleProducersMax && p.sequences+len(used.sequences) <= idleSequencesMax {
		p.idle, p.sequences = append(p.idle, used), p.sequences+len(used.sequences)
	}
}
