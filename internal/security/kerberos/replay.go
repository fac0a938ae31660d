package kerberos

import (
	"crypto/sha256"
	"fmt"
	"hash/maphash"
	"os"
	"sync"
	"time"
)

const (
	replayEntriesMax = 1 << 17
	replayFloorsMax  = 1 << 16
)

var errForgotten = fmt.Errorf("possible replay: the authenticator is older than the replay cache; %w", ErrTransient)

// ReplayCache remembers accepted authenticators. The listeners of a broker share one. Call Open before the first login.
//
// When it is full, it forgets the oldest entry and from then on requires later timestamps from that entry's
// client. A flood of logins therefore neither permits a replay nor locks out the other clients.
type ReplayCache struct {
	// Strict rejects every timestamp from before startup, in case the file is an older copy. That delays slow clocks.
	Strict bool

	marks  *marks
	opened time.Time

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

// Open loads or creates the file that prevents replays after a restart. The caller syncs its directory.
func (c *ReplayCache) Open(path string, now time.Time) error {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	c.opened = now
	if c.marks, err = loadMarks(file); err != nil {
		file.Close()
	}
	return err
}

// Close closes the file, if it is open. c may be nil.
func (c *ReplayCache) Close() {
	if c != nil && c.marks != nil {
		c.marks.file.Close()
	}
}

// startedAt returns the time of Open by the present clock, which may have been corrected since.
func (c *ReplayCache) startedAt(now time.Time) time.Time { return now.Add(-time.Since(c.opened)) }

// admit checks a login without mutual authentication. No message of such a client depends on the broker's.
func (c *ReplayCache) admit(client string, authenticator []byte, created, oldest, started time.Time) error {
	if err := c.add(client, authenticator, created, oldest); err != nil {
		return err
	}
	if err := c.marks.advance(client, created, started, c.Strict); err != nil {
		return fmt.Errorf("%w; %w", err, ErrTransient)
	}
	return nil
}

// add fails unless an encrypted authenticator is new. REQUIRES: the caller rejects those created before oldest.
func (c *ReplayCache) add(client string, authenticator []byte, created, oldest time.Time) error {
	sum := sha256.Sum256(authenticator)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.seen == nil {
		c.seed, c.seen, c.floors = maphash.MakeSeed(), map[digest]bool{}, map[uint64]int64{}
	}
	entry := replayEntry{digest(sum[:]), maphash.String(c.seed, client) % replayFloorsMax, created.UnixMicro()}
	if c.seen[entry.digest] {
		return errReplay
	}
	if entry.micros <= c.floors[entry.client] {
		return errForgotten
	}
	for len(c.queue) >= replayEntriesMax || len(c.queue) > 0 && c.queue[0].micros < oldest.UnixMicro() {
		first := c.queue[0]
		c.queue, c.floors[first.client] = c.queue[1:], max(c.floors[first.client], first.micros)
		delete(c.seen, first.digest)
	}
	c.queue, c.seen[entry.digest] = append(c.queue, entry), true
	return nil
}
