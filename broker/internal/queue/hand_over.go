package queue

import "ringlog/group/share"

// A session that closes counts its locked records as failed, because one of them may have crashed the worker. That
// cannot be true of records that were still on the broker. A fetch is therefore open until its records are handed over
// or given back, and the locks of a closed session are released only when its last open fetch has ended.

// HandOver says that the response is about to be sent. If the session has closed, it gives the records back instead.
// Release calls it unless the frontend has.
func (r *Records) HandOver() {
	s := r.session
	if s == nil {
		return
	}
	if s.isClosed() {
		r.GiveBack(nil)
	}
	r.session = nil
	s.mu.Lock()
	s.openFetches--
	last := s.openFetches == 0 && s.releaseDue
	s.releaseDue = s.releaseDue && !last
	s.mu.Unlock()
	if last {
		s.releaseLocks()
	}
}

// GiveBack withholds all parts.
func (r *Records) GiveBack(cause error) {
	for i := range r.Parts {
		r.Withhold(&r.Parts[i], cause)
	}
}

// Withhold replaces a part with an error, which may be nil, and gives its records back without using an attempt.
// REQUIRES: HandOver has not been called.
func (r *Records) Withhold(part *Part, cause error) {
	for _, a := range part.Acquired { // one by one, because a lock may have expired
		_, _ = r.session.acknowledge(part.SharePartition, []share.Ack{{First: a.First, Last: a.Last, Type: share.Postpone}})
	}
	*part = Part{SharePartition: part.SharePartition, Err: cause}
}

// openFetch begins the time in which Close leaves the session's locks alone.
func (s *Session) openFetch(r *Records) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.openFetches++
	r.session = s
}

// releaseLocksAfterFetches releases the locks of a closed session now, or leaves that to its last open fetch.
func (s *Session) releaseLocksAfterFetches() {
	s.mu.Lock()
	s.releaseDue = s.openFetches > 0
	later := s.releaseDue
	s.mu.Unlock()
	if !later {
		s.releaseLocks()
	}
}
