package engine

import (
	"sync"
	"sync/atomic"
)

// ReadyWatch signals when a Read of some logs would get records or an error. It takes a fifth of the memory of a waiting
// Read, because it has no room for a result, and involves no shard until a log changes.
//
// No signal is lost: Add links its entry before it loads the published state, and a shard publishes before it looks
// for entries.
type ReadyWatch struct {
	bound   Bound
	entries []watchEntry // never reallocated, because the logs point into it
	signal  chan struct{}
}

// ReadyWatchEntryBytes is the memory that a ReadyWatch takes for each log.
const ReadyWatchEntryBytes = 40

type watchEntry struct {
	log    *Log
	offset int64
	// The rest is guarded by the lock of the log's watchers. watch is nil once the entry is unlinked.
	watch      *ReadyWatch
	prev, next *watchEntry
}

// NewReadyWatch returns a ReadyWatch for up to so many logs. bound is BoundCommitted or BoundStable. The caller must Close it.
func NewReadyWatch(logs int, bound Bound) *ReadyWatch {
	return &ReadyWatch{bound: bound, entries: make([]watchEntry, 0, logs), signal: make(chan struct{}, 1)}
}

// Add watches l at offset, and reports whether a Read would wait there.
func (w *ReadyWatch) Add(l *Log, offset int64) (waits bool) {
	w.entries = w.entries[:len(w.entries)+1]
	entry := &w.entries[len(w.entries)-1]
	*entry = watchEntry{log: l, offset: offset, watch: w}
	l.waiters.watchers.add(entry)
	return !l.readyAt(l.Frontiers(), offset, w.bound)
}

// Offset returns the offset of call number i of Add.
func (w *ReadyWatch) Offset(i int) int64 { return w.entries[i].offset }

// Signaled gets a value after a change that makes one of the logs ready, and after Signal.
func (w *ReadyWatch) Signaled() <-chan struct{} { return w.signal }

// Signal may be called by any goroutine, and does not block.
func (w *ReadyWatch) Signal() {
	select {
	case w.signal <- struct{}{}:
	default:
	}
}

// Close detaches the ReadyWatch from its logs.
func (w *ReadyWatch) Close() {
	for i := range w.entries {
		entry := &w.entries[i]
		entry.log.waiters.watchers.remove(entry)
	}
}

// logWatchers is the entries that watch one log. They stay when the log moves.
type logWatchers struct {
	some atomic.Bool // head is not nil
	mu   sync.Mutex
	head *watchEntry
}

func (q *logWatchers) add(entry *watchEntry) {
	q.mu.Lock()
	defer q.mu.Unlock()
	entry.next = q.head
	if q.head != nil {
		q.head.prev = entry
	}
	q.head = entry
	q.some.Store(true)
}

func (q *logWatchers) remove(entry *watchEntry) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if entry.watch != nil {
		q.unlinkLocked(entry)
	}
}

func (q *logWatchers) unlinkLocked(entry *watchEntry) {
	if entry.prev == nil {
		q.head = entry.next
	} else {
		entry.prev.next = entry.next
	}
	if entry.next != nil {
		entry.next.prev = entry.prev
	}
	entry.watch, entry.prev, entry.next = nil, nil, nil
	q.some.Store(q.head != nil)
}

// wake signals and unlinks the entries for which l is ready. REQUIRES: the change is published.
func (q *logWatchers) wake(l *Log) {
	if !q.some.Load() {
		return
	}
	frontiers := l.Frontiers()
	q.mu.Lock()
	defer q.mu.Unlock()
	for entry := q.head; entry != nil; {
		next := entry.next
		if l.readyAt(frontiers, entry.offset, entry.watch.bound) {
			entry.watch.Signal()
			q.unlinkLocked(entry)
		}
		entry = next
	}
}
