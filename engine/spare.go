package engine

import (
	"sync"
	"sync/atomic"
	"time"
)

// spareReads is the answers that wait for their consumers' sockets and hold cold memory
// meanwhile that could be read again. It is theirs until somebody needs it: then the one that has
// waited longest gives its memory up. So a consumer over a slow link costs no second read of the
// disk while there is memory, and nobody else's progress when there is none.
//
// All shards share the memory, but each has a list and a lock for its reads. Only a job that lacks memory visits them all.
type spareReads struct {
	// hungry counts the jobs that wait for cold memory: while there is one, nothing is kept.
	hungry atomic.Int32
	// filling counts the reads that workers have begun, and bytes is what those in the lists hold.
	filling, bytes atomic.Int64
	// given counts the reads that gave their memory up.
	given  atomic.Int64
	closed atomic.Bool // nothing is kept any more
	lists  [ShardsMax]spareList
}

type spareList struct {
	used           atomic.Bool // set before the first add loads hungry and closed
	mu             sync.Mutex
	oldest, newest *Read
	_              [96]byte // no cache line is shared
}

// spareEntry is a read's place in spareReads.
type spareEntry struct {
	// list is set from add to remove. Only the read's owner uses it, so a read that was not added takes no lock.
	list *spareList

	// Under the list's lock.
	linked         bool
	since          time.Duration
	bytes          int64
	previous, next *Read
}

// add keeps the memory of r for as long as nobody wants it. REQUIRES: remove was called after the last add.
func (q *spareReads) add(r *Read, bytes int64) {
	list, now := &q.lists[r.state.lead.number], r.state.lead.engine.options.Monotonic()
	list.used.Store(true)
	list.mu.Lock()
	defer list.mu.Unlock()
	if q.closed.Load() || q.hungry.Load() > 0 {
		r.giveUp()
		q.given.Add(1)
		return
	}
	q.bytes.Add(bytes)
	r.state.spare = spareEntry{list: list, bytes: bytes, linked: true, since: now, previous: list.newest}
	if list.newest == nil {
		list.oldest = r
	} else {
		list.newest.state.spare.next = r
	}
	list.newest = r
}

// remove takes r out again; what it held is its own, or given up.
func (q *spareReads) remove(r *Read) {
	list := r.state.spare.list
	if list == nil {
		return
	}
	list.mu.Lock()
	defer list.mu.Unlock()
	if r.state.spare.list = nil; r.state.spare.linked {
		list.unlinkLocked(r)
	}
}

// giveUp takes the memory of the read that has waited longest; false when there is none.
func (q *spareReads) giveUp() bool {
	list := q.longestWaiting()
	if list == nil {
		return false
	}
	list.mu.Lock()
	defer list.mu.Unlock()
	if r := list.oldest; r != nil { // otherwise its owner was faster, and the caller tries again
		list.unlinkLocked(r)
		r.giveUp()
		q.given.Add(1)
	}
	return true
}

// longestWaiting returns the list with the oldest read, or nil.
func (q *spareReads) longestWaiting() (found *spareList) {
	var since time.Duration
	for i := range q.lists {
		list := &q.lists[i]
		if !list.used.Load() {
			continue
		}
		list.mu.Lock()
		if r := list.oldest; r != nil && (found == nil || r.state.spare.since < since) {
			found, since = list, r.state.spare.since
		}
		list.mu.Unlock()
	}
	return found
}

// close gives everything up, now and from now on.
func (q *spareReads) close() {
	q.closed.Store(true)
	for q.giveUp() {
	}
}

func (list *spareList) unlinkLocked(r *Read) {
	s := &r.state.spare
	r.state.lead.engine.spare.bytes.Add(-s.bytes)
	if s.previous == nil {
		list.oldest = s.next
	} else {
		s.previous.state.spare.next = s.next
	}
	if s.next == nil {
		list.newest = s.previous
	} else {
		s.next.state.spare.previous = s.previous
	}
	s.previous, s.next, s.linked = nil, nil, false
}
