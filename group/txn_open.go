package group

import (
	"maps"
	"slices"
)

// ListTransactions asks for the transactions that have pending offsets. Its response is a *PendingTransactions.
type ListTransactions struct{}

// PendingTransactions are in the order of their producer ids.
type PendingTransactions struct{ Transactions []Transaction }

func (*ListTransactions) step(m *Machine, c call) {
	response := new(PendingTransactions)
	for _, id := range slices.Sorted(maps.Keys(m.txns)) {
		if t := m.txns[id]; len(t.pending) > 0 {
			response.Transactions = append(response.Transactions, t.Transaction)
		}
	}
	c.answer(response)
}
