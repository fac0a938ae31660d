package kafka

// AddOffsetsToTxn (key 25): versions 0 to 4.
//
//	2    PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH
//	3    flexible

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/txn"
)

func addOffsetsToTxn(ctx context.Context, c *call, request *kmsg.AddOffsetsToTxnRequest, response *kmsg.AddOffsetsToTxnResponse) {
	b := c.session.protocol.broker
	partitions, err := b.OffsetsPartition(ctx, request.Group)
	if err == nil {
		err = b.AddToTransaction(ctx, txn.Add{
			ID: request.TransactionalID, Producer: txn.Producer{ID: request.ProducerID, Epoch: request.ProducerEpoch}, Partitions: partitions,
		})
	}
	response.ErrorCode = c.failed(c.fencedFrom(2, err))
}
