package kerberos

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/maphash"
	"sync"
	"sync/atomic"
	"time"
)

const (
	replayEntriesMax = 1 << 17
	replayFloorsMax  = 1 << 16

	// leadMax is how far a recorded timestamp can be ahead of this node's clock. It is not a setting, because a node
	// that has lost its records relies on it.
	leadMax = 5 * time.Minute
)

var errForgotten = fmt.Errorf("possible replay: the authenticator is older than the replay cache; %w", ErrTransient)

var errAhead = errors.New("the timestamp of a login without mutual authentication is more than 5 minutes ahead")

var errLost = errors.New("possible replay: this node may lack the records of logins")

// Login identifies a login without mutual authentication. It is a peer message.
type Login struct {
	Client  string
	Digest  digest // of the encrypted authenticator
	Created time.Time

	Received time.Time `json:"-"` // by this node's clock

	// The settings of the broker that received it.
	Skew   time.Duration
	Strict bool
}

// ReplayCache remembers accepted authenticators. The listeners of a broker share one. Call Open before the first login.
//
// When it is full, it forgets the oldest entry and from then on requires later timestamps from that entry's
// client. A flood of logins therefore neither permits a replay nor locks out the other clients.
type ReplayCache struct {
	// Strict rejects every timestamp from before startup, in case the file is an older copy. That delays slow clocks.
	Strict bool
	// Confirm fails unless the cluster finds the login new. isNew is this node's vote. It is nil on a standalone broker.
	Confirm func(login Login, isNew bool) error
	// Ready, if set, fails while no such login may be accepted.
	Ready func() error
	// LastRun is how late the clock may have been in the previous run, if known. It reveals a clock that was set back.
	LastRun time.Time

	path    string
	opened  time.Time
	waiters atomic.Int32

	files       sync.Mutex
	marks       *marks
	state       replayState
	recorded    int64     // the highest mark at startup
	rolledBack  time.Time // of the last MarkRolledBack
	hadState    bool      // the state file existed at startup
	used        bool      // see History
	lostAtStart bool      // records may be missing up to the startup of this process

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

// startedAt returns the time of Open by the present clock, which may have been corrected since.
func (c *ReplayCache) startedAt(now time.Time) time.Time { return now.Add(-time.Since(c.opened)) }

// admit checks a login without mutual authentication. No message of such a client depends on the broker's.
func (c *ReplayCache) admit(login Login, started time.Time) error {
	if c.Ready != nil {
		if err := c.Ready(); err != nil {
			return transient(err)
		}
	}
	login.Client = string([]rune(login.Client)) // replaces invalid UTF-8 as JSON does, so that Vote finds the same mark
	err := c.record(login, started)
	if c.Confirm == nil || err != nil && !errors.Is(err, errLost) {
		return err
	}
	return transient(c.Confirm(login, err == nil))
}

// Vote records a login that another broker received. An error means that this node cannot tell whether it is new.
func (c *ReplayCache) Vote(login Login) (isNew bool, err error) {
	login.Received = time.Now()
	if err = c.record(login, c.startedAt(login.Received)); errors.Is(err, errReplay) {
		return false, nil
	}
	return err == nil, err
}

// record succeeds at most once for a login. It may wait for the disk.
func (c *ReplayCache) record(login Login, started time.Time) error {
	if login.Created.After(login.Received.Add(leadMax)) {
		return errAhead
	}
	if err := c.add(login.Client, login.Digest, login.Created, login.Received.Add(-login.Skew)); err != nil {
		return err
	}
	defer c.waiters.Add(-1)
	if c.waiters.Add(1) > markWaitersMax {
		return transient(errMarksBusy)
	}
	err := c.load()
	if err == nil {
		err = c.marks.advance(login.Client, login.Created, started, c.Strict || login.Strict)
	}
	if err == nil {
		err = c.checkNotLost(login.Created, started)
	}
	return transient(err)
}

func transient(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w; %w", err, ErrTransient)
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
	for len(c.queue) >= replayEntriesMax || len(c.queue) > 0 && c.queue[0].micros < oldest.UnixMicro() {
		first := c.queue[0]
		c.queue, c.floors[first.client] = c.queue[1:], max(c.floors[first.client], first.micros)
		delete(c.seen, first.digest)
	}
	c.queue, c.seen[entry.digest] = append(c.queue, entry), true
	return nil
}
