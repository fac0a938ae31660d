package server

import (
	"context"

	"ringlog/broker"
	"ringlog/group/txn"
)

// transactionSample describes the transactions that this broker coordinates or stores.
type transactionSample struct{ open, oldestMillis, heldBytes, blockedMillis int64 }

func sampleTransactions(ctx context.Context, b *broker.Broker) transactionSample {
	s := transactionSample{heldBytes: b.Transactions().Runtime.Metrics().HeldBytes.Load(), blockedMillis: b.StableBlockedMillis()}
	_ = b.ListTransactions(ctx, txn.List{OpenOnly: true}, func(status txn.Status) { // unavailable coordinators are left out
		s.open++
		s.oldestMillis = max(s.oldestMillis, b.Now()-status.StartMillis)
	})
	return s
}

var transactionMetrics = []metric{
	{"transactions_open", "Open transactions that this broker coordinates.", gauge,
		func(s *sample) float64 { return float64(s.transactions.open) }},
	{"transactions_oldest_seconds", "Age of the oldest of them.", gauge,
		func(s *sample) float64 { return float64(s.transactions.oldestMillis) / 1000 }},
	{"transactions_held_bytes", "Approximate memory of transactional ids, bounded by ringlog.transactions.max.bytes.", gauge,
		func(s *sample) float64 { return float64(s.transactions.heldBytes) }},
	{"transactions_blocked_seconds", "Longest time for which one transaction has held the last stable offset of a partition led by this broker.", gauge,
		func(s *sample) float64 { return float64(s.transactions.blockedMillis) / 1000 }},
}
