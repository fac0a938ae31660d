// Package producerbudget bounds the producer states that all partitions of a broker keep in memory.
//
// Over the limit, the largest tables evict, so a flood of producer ids in one partition does not cost the others
// their state. Tables belong to different shards, and each decides for itself: it is large if it has at least half
// the size of the table that the average producer is in. That size is the sum of squared sizes over the sum of sizes,
// which two counters provide. The largest table always qualifies.
//
// An idle table evicts only at its next sweep. Until then the others may exceed the limit by a quarter.
package producerbudget

import (
	"log/slog"
	"sync/atomic"
	"time"

	"ringlog/internal/base/limits"
	"ringlog/internal/base/ratelog"
)

// guaranteed is how many producers a partition keeps regardless of the limit. With fewer, it would evict active ones.
const guaranteed = 1024

// Budget is safe for concurrent use.
type Budget struct {
	limit  int64
	logger *ratelog.Logger

	used, squares, largest, evictions atomic.Int64
}

// New returns a budget of limit producer states.
func New(limit int, logger *slog.Logger) *Budget {
	return &Budget{limit: int64(limit), logger: ratelog.New(logger, time.Minute)}
}

// Limit returns the number of states above which tables evict.
func (b *Budget) Limit() int { return int(b.limit) }

// Used returns the number of states in all tables.
func (b *Budget) Used() int64 { return b.used.Load() }

// Evictions returns the number of states evicted so far.
func (b *Budget) Evictions() int64 { return b.evictions.Load() }

// Resize records that a table's size has changed.
func (b *Budget) Resize(from, to int) {
	b.used.Add(int64(to - from))
	b.squares.Add(int64(to-from) * int64(to+from))
	if largest := b.largest.Load(); int64(max(from, to)) >= largest {
		b.largest.CompareAndSwap(largest, int64(to))
	}
}

// Largest returns the size of the largest table. After that table has shrunk, it misses larger ones until they change.
func (b *Budget) Largest() int64 { return b.largest.Load() }

// Use says how close the first eviction is. That takes both a full budget and a table beyond its guaranteed size.
func (b *Budget) Use() limits.Use {
	used, largest := b.Used(), b.Largest()
	if largest*b.limit < used*guaranteed && largest < guaranteed {
		return limits.Use{Table: limits.Producers, Used: largest, Max: guaranteed}
	}
	return limits.Use{Table: limits.Producers, Used: used, Max: b.limit}
}

// MustShrink reports whether a table of that size has to evict.
func (b *Budget) MustShrink(size int) bool {
	used := b.used.Load()
	return size > guaranteed && used > b.limit && 2*int64(size)*used >= b.squares.Load()
}

// MayGrow reports whether a table that has just grown to that size may keep it.
func (b *Budget) MayGrow(size int) bool {
	hasHeadroom := b.used.Load() <= b.limit+b.limit/4
	return size <= guaranteed || hasHeadroom && !b.MustShrink(size)
}

// Account is one log's access to a Budget. It implements replica.ProducerBudget.
type Account struct {
	*Budget
	label string
}

// Account returns the account of the log with that label.
func (b *Budget) Account(label string) Account { return Account{b, label} }

// Evicted counts and logs evictions.
func (a Account) Evicted(count int) {
	a.logger.Warn("producer state evicted before its expiration; a retry can be stored twice", "log", a.label,
		"evictions", a.evictions.Add(int64(count)), "remedy", "reuse producers, lower producer.id.expiration.ms, or add RAM and raise memory")
}
