package kafka

// InitProducerId (key 22): versions 0 to 5.
//
//	0    a producer id for an idempotent producer (KIP-98)
//	2    flexible
//	3    id and epoch of a producer that wants a higher epoch (KIP-360)
//	4    PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH
//	5    as 4
//
// Without a transactional id every request gets a new id at epoch 0, as in Kafka,
// also one that names an old id.

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/txn"
)

func initProducerID(ctx context.Context, c *call, asked *kmsg.InitProducerIDRequest, answer *kmsg.InitProducerIDResponse) {
	answer.ProducerID, answer.ProducerEpoch = -1, -1
	current := txn.Producer{ID: asked.ProducerID, Epoch: asked.ProducerEpoch}
	if (current.ID == -1) != (current.Epoch == -1) {
		answer.ErrorCode = c.failed(fmt.Errorf("%w: producer id and epoch must be given together", errInvalidRequest))
		return
	}
	if asked.TransactionalID != nil {
		next, err := c.session.protocol.broker.InitTransactions(ctx, txn.Init{AbortOnly: abortOnly(&asked.UnknownTags), ID: *asked.TransactionalID, TimeoutMillis: asked.TransactionTimeoutMillis, Producer: current})
		answer.ProducerID, answer.ProducerEpoch, answer.ErrorCode = next.ID, next.Epoch, c.failed(c.fencedFrom(4, err))
		return
	}
	id, err := c.session.protocol.broker.InitProducerID(ctx)
	if err != nil {
		answer.ErrorCode = c.failed(err)
		return
	}
	answer.ProducerID, answer.ProducerEpoch = id, 0
}

func abortOnly(tags *kmsg.Tags) (found bool) {
	tags.Each(func(tag uint32, _ []byte) { found = found || tag == txn.AbortOnlyTag })
	return found
}
