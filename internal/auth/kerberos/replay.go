package kerberos

import (
	"crypto/sha256"
	"fmt"
	"hash/maphash"
	"sync"
	"time"

	"ringlog/internal/base/limits"
)

const (
	replayEntriesMax = 1 << 17
	replayFloorsMax  = 1 << 16
)

var errForgotten = fmt.Errorf("possible replay: the authenticator is older than the replay cache; %w", ErrTransient)

// acceptedLogin identifies a login without mutual authentication.
type acceptedLogin struct {
	Client  string
	Digest  digest // of the encrypted authenticator
	Created time.Time
	Skew    time.Duration // the acceptor's clockskew
}

// ReplayCache remembers accepted authenticators in memory, and rejects timestamps from before its creation.
// The listeners of a broker share one.
//
// When it is full, it forgets the oldest entry and from then on requires later timestamps from that entry's
// client. A flood of logins therefore neither permits a replay nor locks out the other clients.
type ReplayCache struct {
	started time.Time

	mu     sync.Mutex
	seed   maphash.Seed
	seen   map[digest]bool
	queue  []replayEntry
	floors map[uint64]int64 // by hash of the client
}

type digest [16]byte

func digestOf(authenticator []byte) digest {
	sum := sha256.Sum256(authenticator)
	return digest(sum[:])
}

type replayEntry struct {
	digest digest
	client uint64
	micros int64
}

// NewReplayCache returns an empty cache.
func NewReplayCache() *ReplayCache { return &ReplayCache{started: time.Now()} }

// startedAt returns the time of the cache's creation by the present clock, which may have been corrected since.
func (c *ReplayCache) startedAt(now time.Time) time.Time { return now.Add(-time.Since(c.started)) }

// record succeeds at most once for a login.
func (c *ReplayCache) record(login acceptedLogin, started, now time.Time) error {
	if login.Created.Before(started) {
		return fmt.Errorf("possible replay from before the restart: the client's clock must be past %s; %w", started.UTC().Format(time.RFC3339Nano), ErrTransient)
	}
	return c.add(login.Client, login.Digest, login.Created, now.Add(-login.Skew))
}

// add fails unless an encrypted authenticator is new. Entries created before oldest give way to floors.
func (c *ReplayCache) add(client string, authenticator digest, created, oldest time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.seen == nil {
		c.seed, c.seen, c.floors = maphash.MakeSeed(), map[digest]bool{}, map[uint64]int64{}
	}
	entry := replayEntry{authenticator, maphash.String(c.seed, client) % replayFloorsMax, created.UnixMicro()}
	if c.seen[entry.digest] {
		return errReplay
	}
	if entry.micros <= c.floors[entry.client] {
		return errForgotten
	}
	for len(c.queue) > 0 && c.queue[0].micros < oldest.UnixMicro() || limits.KerberosReplayCache.CountIf(len(c.queue) >= replayEntriesMax) {
		first := c.queue[0]
		c.queue, c.floors[first.client] = c.queue[1:], max(c.floors[first.client], first.micros)
		delete(c.seen, first.digest)
	}
	c.queue, c.seen[entry.digest] = append(c.queue, entry), true
	return nil
}
