package kafka

import "sync"

// canceler is what servedFetch needs of a broker.Fetch.
type canceler interface{ Cancel() }

// servedFetch is the fetch of a session that is being served, for others to cancel: at most one, because a fetch starts on its turn. What is
// cancelled was started and is not answered yet: before that it is still being filled, and after it the fetch may be somebody else's.
//
//	idle ──begin──▶ starting ──started──▶ running ──answered──▶ idle
//	                   │ cancel              ▲ cancel: Fetch.Cancel
//	                   └──▶ cancelPending ───┘ started: Fetch.Cancel
type servedFetch struct {
	mu struct {
		sync.Mutex
		fetch  canceler // nil when there is none
		number uint64   // of the fetch, in order
		state  fetchState
		closed bool // the connection is gone
	}
}

// fetchState is the stage of a session's current fetch.
type fetchState uint8

const (
	fetchIdle          fetchState = iota
	fetchStarting                 // Start has not returned, so Fetch.Cancel might have no effect
	fetchCancelPending            // cancelled while starting
	fetchRunning
)

// begin notes a fetch before it is started. started wants its number.
func (s *servedFetch) begin(fetch canceler) (number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.fetch, s.mu.state = fetch, fetchStarting
	s.mu.number++
	return s.mu.number
}

// started is called when Start has returned, and cancels the fetch if that was wanted meanwhile. It may be answered by now, and the next
// one may have begun.
func (s *servedFetch) started(number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.state == fetchIdle || s.mu.number != number {
		return
	}
	if s.mu.state == fetchCancelPending || s.mu.closed {
		s.mu.fetch.Cancel()
	}
	s.mu.state = fetchRunning
}

// answered notes that there is nothing to cancel any more.
func (s *servedFetch) answered() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.fetch, s.mu.state = nil, fetchIdle
}

// cancel has a fetch that waits for records answered now.
func (s *servedFetch) cancel() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancelLocked()
}

// close is cancel for the present fetch and for all that come.
func (s *servedFetch) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.closed = true
	s.cancelLocked()
}

func (s *servedFetch) cancelLocked() {
	switch s.mu.state {
	case fetchStarting:
		s.mu.state = fetchCancelPending
	case fetchRunning:
		s.mu.fetch.Cancel()
	}
}
