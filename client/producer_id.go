package client

// Renewing the ID of a producer without transactions. A broker discards a batch as a duplicate if it repeats an ID, an
// epoch and a sequence number, so a partition must never start with a combination that its log may already have. Such a
// partition has a negative epoch, and sends nothing until it gets a new ID. The other partitions keep theirs.

import (
	"context"

	"ringlog/internal/base/pacing"
	wire "ringlog/internal/nativewire"
)

func (c *Client) newProducerID(ctx context.Context) (int64, error) {
	var response wire.Producer
	err := c.callAny(ctx, wire.KindInitProducer, &wire.InitProducer{}, &response)
	return response.ID, err
}

// retireID keeps further partitions from using the current ID, after the cluster has changed or a topic has left the
// metadata. A new cluster may give the ID to another producer, and if it has the old cluster ID, the lost topics are the
// only sign of it. A topic may also return with its log, for example with an ACL. REQUIRES: p.mu.
func (p *Producer) retireID() {
	if p.txn.coordinator == nil {
		p.epoch = -1
	}
}

// renewID gets one ID for all partitions that need one.
func (p *Producer) renewID() {
	cluster := p.client.metadata.current.Load().cluster
	id, err := p.client.newProducerID(p.ctx)
	if err != nil {
		pacing.Sleep(p.ctx, jitter(backoffMax))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.renewing = false
	p.syncMetadata()
	if p.view.cluster != cluster {
		return
	}
	if err == nil {
		p.id, p.epoch = id, 0
	}
	for _, t := range p.topics {
		for _, part := range t.partitions {
			switch {
			case part.epoch >= 0:
			case err != nil:
				part.lastErr = err
			default:
				part.producerID, part.epoch = id, 0
			}
		}
	}
}
