package broker

import (
	"context"
	"fmt"
	"sync"

	"ringlog/meta"
)

// producerIDs hands out ids from blocks that the controller gives this broker.
// Ids that are left when the broker stops are lost, which is fine: there are 2^63.
type producerIDs struct {
	// turn is held (by a value in it) by who takes an id or fetches a block; a
	// channel, because waiting for it ends with the caller's context.
	turn  chan struct{}
	next  int64
	limit int64 // exclusive

	// recovered are the ids that logs remember and the metadata had not given out when the broker started: an older copy of them
	// was put back. A new producer under such an id would have its records taken for repeated ones.
	recovered struct {
		sync.Mutex
		from int64 // what the metadata had not given out
		ids  map[int64]struct{}
	}
}

// RecoveredProducer notes a producer that a log remembers when it is opened. It does not block.
func (b *Broker) RecoveredProducer(id int64) {
	r := &b.producers.recovered
	r.Lock()
	defer r.Unlock()
	if id < r.from {
		return
	}
	if r.ids == nil {
		r.ids = make(map[int64]struct{})
	}
	r.ids[id] = struct{}{}
}

// begin notes which ids are still to be given out. It comes before any log is opened.
func (p *producerIDs) begin(image *meta.Image) {
	p.recovered.Lock()
	defer p.recovered.Unlock()
	p.recovered.from = image.NextProducerID()
}

func (p *producerIDs) isRecovered(id int64) bool {
	p.recovered.Lock()
	defer p.recovered.Unlock()
	_, is := p.recovered.ids[id]
	return is
}

// InitProducerID returns a producer id that was never given out; its epoch is 0.
func (b *Broker) InitProducerID(ctx context.Context) (int64, error) {
	ctx, cancel := b.node.WithClosing(ctx)
	defer cancel()
	p := &b.producers
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return -1, context.Cause(ctx)
	}
	for {
		if p.next == p.limit {
			if err := p.allocate(ctx, b); err != nil {
				return -1, fmt.Errorf("%w: %w", ErrNoProducerIDs, err)
			}
		}
		id := p.next
		p.next++
		if !p.isRecovered(id) {
			return id, nil
		}
	}
}

// allocate gets a block. REQUIRES: turn is held.
func (p *producerIDs) allocate(ctx context.Context, b *Broker) error {
	self, ok := b.Image().Broker(b.options.NodeID)
	if !ok {
		return fmt.Errorf("%w: %d", meta.ErrUnknownBroker, b.options.NodeID)
	}
	result, err := b.options.Controller.Propose(ctx, meta.AllocateProducerIDs{Broker: b.options.NodeID, BrokerEpoch: self.Epoch})
	if err != nil {
		return err
	}
	block := result.(meta.AllocateProducerIDsResult)
	p.next, p.limit = block.First, block.First+int64(block.Count)
	return nil
}
