package health

import (
	"fmt"
	"strings"
)

var transactionsHanging = Rule{Kind: "transactions-hanging", Severity: Critical, Unhealthy: true, doc: "applications/transactions.md#lost-outcomes",
	broker: func(_ *Facts, b *Broker) string {
		return when(b.HangingCount > 0, "has %d transaction(s) that no coordinator will end", b.HangingCount)
	},
	remedy: "If salvage has no room for their records, first free disk space or raise ringlog.salvage.max.bytes, and then end them with `ringlog txn hanging --abort`.",
	fixes: func(s subject) []fix {
		var named []string
		for _, h := range s.broker.Hanging[:min(len(s.broker.Hanging), lostNamedMax)] {
			named = append(named, fmt.Sprintf("%s-%d", h.Topic, h.Partition)+when(h.FirstOffset >= 0, " from offset %d", h.FirstOffset))
		}
		loss := fmt.Sprintf("for read_committed consumers, the records of all hanging transactions, which may have been committed: %d on broker %d, in %s",
			s.broker.HangingCount, s.broker.ID, strings.Join(named, ", "))
		return []fix{
			lossless("salvage is full, or the broker logs that it cannot set aside a transaction", manual("free disk space, or raise ringlog.salvage.max.bytes").On(s.broker.ID)),
			lossy("salvage has room, or you do not need the records", loss, run("txn", "hanging", "--abort", "--yes")),
		}
	}}
