package kafka

// DescribeTransactions (key 65): version 0 (KIP-664).

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/txn"
	"ringlog/internal/base/overlap"
)

func describeTransactions(ctx context.Context, c *call, asked *kmsg.DescribeTransactionsRequest, answer *kmsg.DescribeTransactionsResponse) {
	ids := distinct(asked.TransactionalIDs)
	answer.TransactionStates = make([]kmsg.DescribeTransactionsResponseTransactionState, len(ids))
	overlap.Each(len(ids), overlap.Waits, func(i int) {
		id := ids[i]
		status, err := c.session.protocol.broker.DescribeTransaction(ctx, id)
		state := kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id, ErrorCode: c.failed(err)}
		if err == nil {
			state.State, state.TimeoutMillis, state.StartTimestamp = status.State.String(), status.TimeoutMillis, status.StartMillis
			state.ProducerID, state.ProducerEpoch = status.Producer.ID, status.Producer.Epoch
		}
		for topic, numbers := range txn.ByTopic(status.Partitions) {
			state.Topics = append(state.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: topic, Partitions: numbers})
		}
		answer.TransactionStates[i] = state
	})
}
