// Package history records what clients of one topic sent, were promised and
// read, and checks that against the topic's final contents. A send that failed
// or got no response has an unknown outcome: it may be stored once or not at all.
//
// It is the one checker of acknowledged records, for the drills and the tests. It does no I/O and reads no clock.
// A record is known by its ID alone, so the workload verifies the contents when it reads the ID back.
//
// This package is implementation, and can change in any release.
package history

import (
	"sync"
	"time"
)

// ID identifies a send. The workload stores it in the record.
type ID int

// Record is a record as a reader saw it.
type Record struct {
	Partition int32
	Offset    int64
	ID        ID // negative if the contents were corrupt
}

// Outcome is what a producer learned about its transaction.
type Outcome int

// The outcomes of a transaction.
const (
	Unknown Outcome = iota
	Committed
	Aborted
)

// Stream is the sends of one producer to one partition, which must stay in order.
type Stream struct {
	Producer  string
	Partition int32
}

// Key is the key of a record in a compacted topic.
type Key struct {
	Name      string
	Tombstone bool
}

// send is kept small, because a long test has millions.
type send struct {
	*stream
	floor                 int64 // end of the records acknowledged before this send began
	offset                int64
	acknowledged, aborted bool
}

type stream struct {
	Stream
	latest ID // the latest acknowledged send, or -1
	at     time.Duration
}

// History is safe for concurrent use.
type History struct {
	mu           sync.Mutex
	sends        []send
	transactions [][]ID // of unknown outcome
	streams      map[Stream]*stream
	keys         map[ID]Key
	tombstones   map[string]ID // the newest that was sent for each key
	seen         map[Record]bool
	ends         map[int32]int64
	read         map[string]map[Record]bool
	longestGap   time.Duration
	found        []finding
}

// New returns an empty history. Each of the readers must read the whole topic.
func New(readers ...string) *History {
	h := &History{
		streams: map[Stream]*stream{}, keys: map[ID]Key{}, tombstones: map[string]ID{},
		seen: map[Record]bool{}, ends: map[int32]int64{}, read: map[string]map[Record]bool{},
	}
	for _, reader := range readers {
		h.read[reader] = map[Record]bool{}
	}
	return h
}

// Send records that a send is about to begin.
func (h *History) Send(to Stream) ID {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.streams[to] == nil {
		h.streams[to] = &stream{Stream: to, latest: -1}
	}
	h.sends = append(h.sends, send{stream: h.streams[to], floor: h.ends[to.Partition]})
	return ID(len(h.sends) - 1)
}

// SendKeyed is Send for a record that compaction may replace with a later one. A key belongs to one stream.
func (h *History) SendKeyed(to Stream, key Key) ID {
	id := h.Send(to)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.keys[id] = key
	if key.Tombstone {
		h.tombstones[key.Name] = id
	}
	return id
}

// KeyOf returns the key that was given to SendKeyed, or the zero Key.
func (h *History) KeyOf(id ID) Key {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.keys[id]
}

// Acknowledge records a successful response and its time. A negative offset is unknown (acks=0).
func (h *History) Acknowledge(id ID, offset int64, at time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := &h.sends[id]
	s.acknowledged, s.offset = true, offset
	h.ends[s.Partition] = max(h.ends[s.Partition], offset+1)
	if s.latest >= 0 {
		h.longestGap = max(h.longestGap, at-s.at)
	}
	s.latest, s.at = id, at
}

// EndTransaction settles sends in place of Acknowledge. Readers must use read_committed.
func (h *History) EndTransaction(ids []ID, outcome Outcome) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, id := range ids {
		s := &h.sends[id]
		s.acknowledged, s.aborted, s.offset = outcome == Committed, outcome == Aborted, -1
	}
	if outcome == Unknown {
		h.transactions = append(h.transactions, ids)
	}
}

// Read records a delivery. Redelivery is allowed, as after a rebalance.
func (h *History) Read(reader string, record Record) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.read[reader][record] = true
}

// See records a delivery to a consumer that need not read the whole topic.
func (h *History) See(record Record) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.seen[record] = true
}

// Seen returns the number of different records that were given to See.
func (h *History) Seen() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.seen)
}

// Acknowledged returns the number of acknowledged sends.
func (h *History) Acknowledged() (count int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range h.sends {
		if s.acknowledged {
			count++
		}
	}
	return count
}

// ReadByAll reports whether every reader has seen the record.
func (h *History) ReadByAll(record Record) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, seen := range h.read {
		if !seen[record] {
			return false
		}
	}
	return true
}

// Flag records an anomaly that the workload detected itself.
func (h *History) Flag(anomaly Anomaly, detail string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.found = append(h.found, finding{anomaly, detail})
}

// End returns the offset after the partition's last acknowledged record.
func (h *History) End(partition int32) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ends[partition]
}

// Next returns the ID that the next send will get.
func (h *History) Next() ID {
	h.mu.Lock()
	defer h.mu.Unlock()
	return ID(len(h.sends))
}

// Reached reports whether the stream has an acknowledged send at or after id.
func (h *History) Reached(stream Stream, id ID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.streams[stream]
	return s != nil && s.latest >= id
}

// TakeLongestGap returns the longest time between two acknowledgements of one stream since the previous call.
func (h *History) TakeLongestGap() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	gap := h.longestGap
	h.longestGap = 0
	return gap
}
