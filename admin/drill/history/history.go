// Package history records what clients of one topic sent, were promised and
// read, and checks that against the topic's final contents. A send that failed
// or got no response has an unknown outcome: it may be stored once or not at all.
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

type send struct {
	Stream
	floor                 int64 // end of the records acknowledged before this send began
	offset                int64
	acknowledged, aborted bool
}

type progress struct {
	id ID // the latest acknowledged send
	at time.Duration
}

// History is safe for concurrent use.
type History struct {
	mu           sync.Mutex
	sends        []send
	transactions [][]ID // of unknown outcome
	streams      map[Stream]progress
	ends         map[int32]int64
	read         map[string]map[Record]bool
	longestGap   time.Duration
	found        []finding
}

// New returns an empty history. Each of the readers must read the whole topic.
func New(readers ...string) *History {
	h := &History{streams: map[Stream]progress{}, ends: map[int32]int64{}, read: map[string]map[Record]bool{}}
	for _, reader := range readers {
		h.read[reader] = map[Record]bool{}
	}
	return h
}

// Send records that a send is about to begin.
func (h *History) Send(stream Stream) ID {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sends = append(h.sends, send{Stream: stream, floor: h.ends[stream.Partition]})
	return ID(len(h.sends) - 1)
}

// Acknowledge records a successful response and its time. A negative offset is unknown (acks=0).
func (h *History) Acknowledge(id ID, offset int64, at time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := &h.sends[id]
	s.acknowledged, s.offset = true, offset
	h.ends[s.Partition] = max(h.ends[s.Partition], offset+1)
	if last, ok := h.streams[s.Stream]; ok {
		h.longestGap = max(h.longestGap, at-last.at)
	}
	h.streams[s.Stream] = progress{id, at}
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
	last, ok := h.streams[stream]
	return ok && last.id >= id
}

// TakeLongestGap returns the longest time between two acknowledgements of one stream since the previous call.
func (h *History) TakeLongestGap() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	gap := h.longestGap
	h.longestGap = 0
	return gap
}
