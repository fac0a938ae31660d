package kafka

// ListTransactions (key 66): versions 0 to 2 (KIP-664).
//
//	0    flexible
//	1    a filter for how long they have been open (KIP-994)
//	2    a regular expression for their ids (KIP-1152)

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group"
	"ringlog/group/txn"
)

// transactionPatternBytesMax bounds the expression.
const transactionPatternBytesMax = 4096

func listTransactions(ctx context.Context, c *call, asked *kmsg.ListTransactionsRequest, answer *kmsg.ListTransactionsResponse) {
	matches := func(string) bool { return true }
	if pattern := asked.TransactionalIDPattern; pattern != nil && *pattern != "" {
		if len(*pattern) > transactionPatternBytesMax {
			answer.ErrorCode = c.failed(group.ErrInvalidRegularExpression)
			return
		}
		expression, err := group.CompilePattern(*pattern)
		if answer.ErrorCode = c.failed(err); err != nil {
			return
		}
		matches = expression.MatchString
	}
	states := map[string]bool{}
	for _, state := range asked.StateFilters {
		if states[state] = true; !isTransactionState(state) {
			answer.UnknownStateFilters = append(answer.UnknownStateFilters, state)
		}
	}
	slices.Sort(asked.ProducerIDFilters)
	b := c.session.protocol.broker
	now := b.Now()
	openOnly := len(states) > 0 && !states[txn.Empty.String()] && !states[txn.CompleteCommit.String()] && !states[txn.CompleteAbort.String()]
	answer.ErrorCode = c.failed(b.ListTransactions(ctx, txn.List{OpenOnly: openOnly}, func(s txn.Status) {
		_, named := slices.BinarySearch(asked.ProducerIDFilters, s.Producer.ID)
		old := asked.DurationFilterMillis < 0 || now-s.StartMillis > asked.DurationFilterMillis
		if old && (named || len(asked.ProducerIDFilters) == 0) && (len(states) == 0 || states[s.State.String()]) && ctx.Err() == nil && matches(s.ID) {
			answer.TransactionStates = append(answer.TransactionStates, kmsg.ListTransactionsResponseTransactionState{
				TransactionalID: s.ID, ProducerID: s.Producer.ID, TransactionState: s.State.String(),
			})
		}
	}))
}

// isTransactionState says whether Kafka has a state of that name.
func isTransactionState(name string) bool {
	switch name {
	case "Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "PrepareEpochFence", "Dead":
		return true
	}
	return false
}
