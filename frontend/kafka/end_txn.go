package kafka

// EndTxn (key 26): versions 0 to 5.
//
//	2    PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH
//	3    flexible
//	5    a new epoch for every transaction (KIP-890)

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/txn"
)

func endTxn(ctx context.Context, c *call, request *kmsg.EndTxnRequest, response *kmsg.EndTxnResponse) {
	next, err := c.session.protocol.broker.EndTransaction(ctx, txn.End{
		ID: request.TransactionalID, Producer: txn.Producer{ID: request.ProducerID, Epoch: request.ProducerEpoch},
		Commit: request.Commit, Bump: request.Version >= 5,
	})
	response.ProducerID, response.ProducerEpoch, response.ErrorCode = next.ID, next.Epoch, c.failed(c.fencedFrom(2, err))
}
