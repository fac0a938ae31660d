package kerberos

import (
	"crypto/sha256"
	"hash/maphash"
	"sync"
	"time"
)

const (
	replayEntriesMax = 1 << 17
	replayFloorsMax  = 1 << 16
)

// ReplayCache remembers accepted authenticators. The listeners of a broker share one. The zero value is ready.
//
// When it is full, it forgets the oldest entry and from then on requires later timestamps from that entry's
// client. A flood of logins therefore neither permits a replay nor locks out the other clients.
type ReplayCache struct {
	mu     sync.Mutex
	seed   maphash.Seed
	seen   map[digest]bool
	queue  []replayEntry
	floors map[uint64]int64 // by hash of the client
}

type digest [16]byte

type replayEntry struct {
	digest digest
	client uint64
	micros int64
}

// add reports whether an encrypted authenticator is new. REQUIRES: the caller rejects those created before oldest.
func (c *ReplayCache) add(client string, authenticator []byte, created, oldest time.Time) bool {
	sum := sha256.Sum256(authenticator)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.seen == nil {
		c.seed, c.seen, c.floors = maphash.MakeSeed(), map[digest]bool{}, map[uint64]int64{}
	}
	entry := replayEntry{digest(sum[:]), maphash.String(c.seed, client) % replayFloorsMax, created.UnixMicro()}
	if c.seen[entry.digest] || entry.micros <= c.floors[entry.client] {
		return false
	}
	for len(c.queue) >= replayEntriesMax || len(c.queue) > 0 && c.queue[0].micros < oldest.UnixMicro() {
		first := c.queue[0]
		c.queue, c.floors[first.client] = c.queue[1:], max(c.floors[first.client], first.micros)
		delete(c.seen, first.digest)
	}
	c.queue, c.seen[entry.digest] = append(c.queue, entry), true
	return true
}
