package native

import (
	"context"
	"errors"
	"fmt"

	"ringlog/group"
	"ringlog/group/txn"
	wire "ringlog/internal/nativewire"
)

func (c *call) initTransactions(ctx context.Context, request *wire.InitProducer) (wire.Message, error) {
	next, err := c.broker.InitTransactions(ctx, txn.Init{ID: request.TransactionalID, TimeoutMillis: request.TimeoutMillis, Producer: txn.NoProducer})
	return (*wire.Producer)(&next), err
}

func (c *call) endTxn(ctx context.Context, request *wire.EndTxn) (wire.Message, error) {
	if request.Commit > 1 {
		return nil, fmt.Errorf("%w: commit must be 0 or 1", wire.CodeInvalidRequest)
	}
	next, err := c.broker.EndTransaction(ctx, txn.End{ID: request.TransactionalID, Producer: txn.Producer(request.Producer), Commit: request.Commit == 1, Bump: true})
	if errors.Is(err, txn.ErrProducerMapping) { // the client may start over unless another producer has the ID
		switch _, lookup := c.broker.DescribeTransaction(ctx, request.TransactionalID); {
		case errors.Is(lookup, txn.ErrUnknownID):
			err = fmt.Errorf("%w: %s", err, wire.UnknownTransactionalID)
		case lookup != nil:
			err = lookup
		}
	}
	return (*wire.Producer)(&next), err
}

func (c *call) txnCommit(ctx context.Context, request *wire.TxnCommit) (wire.Message, error) {
	return c.commitWith(&request.Offsets, func(commit *group.OffsetCommit) (*group.OffsetCommitted, error) {
		return c.broker.CommitInTransaction(ctx, txn.Add{ID: request.TransactionalID, Producer: txn.Producer(request.Producer)}, commit)
	})
}
