package clientmetrics

import (
	"hash/maphash"
	"sync/atomic"
	"time"
)

// The push interval limits one instance id, but clients choose their ids and can reconnect. Budgets of decompressed
// bytes therefore limit each connection, and each source: a principal at one address.
const (
	connBytesPerSecond   = 1 << 20
	sourceBytesPerSecond = 16 << 20
	// requestBytes is charged for each request, whatever its payload.
	requestBytes = 2 << 10
	burst        = 4 * time.Second
)

// budget is a token bucket, stored as the time at which it is full again.
type budget struct{ fullAt atomic.Int64 }

func (b *budget) exhausted(now time.Duration) bool { return time.Duration(b.fullAt.Load())-now > burst }

func (b *budget) charge(now time.Duration, bytes, perSecond int64) {
	for {
		before := b.fullAt.Load()
		if b.fullAt.CompareAndSwap(before, max(before, int64(now))+bytes*int64(time.Second)/perSecond) {
			return
		}
	}
}

// sourceBudgets are shared by the sources that hash alike. The seed keeps a client from choosing with whom.
type sourceBudgets [4096]budget

var sourceSeed = maphash.MakeSeed()

func (s *sourceBudgets) of(id Identity) *budget {
	return &s[maphash.Comparable(sourceSeed, [2]string{id.Principal, id.Host})%uint64(len(s))]
}

func (c *Conn) exhausted(source *budget, now time.Duration) bool {
	return c.budget.exhausted(now) || source.exhausted(now)
}

func (c *Conn) charge(source *budget, now time.Duration, bytes int) {
	c.budget.charge(now, int64(bytes), connBytesPerSecond)
	source.charge(now, int64(bytes), sourceBytesPerSecond)
}
