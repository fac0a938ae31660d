package engine

// A read of a log that moves waits on the new shard, or follows the log there.

// holdRead keeps a read of a log that is on its way to this shard; false when none is.
func (s *shard) holdRead(read *Read) bool {
	if len(s.arrivals) == 0 {
		return false
	}
	for i := range read.Parts {
		if m := s.arrivals[read.Parts[i].Log.id]; m != nil {
			m.reads = append(m.reads, read)
			return true
		}
	}
	return false
}

// cancelHeld answers a read that is kept for a log on its way, with nothing; false when it
// is none of these.
func (s *shard) cancelHeld(read *Read) bool {
	for _, m := range s.arrivals {
		for i, held := range m.reads {
			if held == read {
				m.reads = append(m.reads[:i], m.reads[i+1:]...)
				read.answerEmpty()
				return true
			}
		}
	}
	return false
}

// followLog sends a read of one log after that log, if it got nothing because the log has left. An empty answer would say
// that there are no records. The read does not wait there, because Cancel would not find it.
func (s *shard) followLog(read *Read) (sent bool) {
	if len(read.Parts) != 1 {
		return false
	}
	p := &read.Parts[0]
	if p.Bytes > 0 || p.Err != nil || p.Log == nil || s.owns(p.Log) || p.Log.paused.Load() {
		return false
	}
	if read.Wait > 0 && !p.ready() {
		return false
	}
	read.state.deadline = s.now
	return s.engine.sendToLog(p.Log, message{read: read})
}

// answerEmpty gives a read back with nothing.
func (r *Read) answerEmpty() {
	r.clearParts()
	r.Done(r)
}

// clearParts makes the result of a read empty.
func (r *Read) clearParts() {
	for i := range r.Parts {
		p := &r.Parts[i]
		p.Batches, p.Bytes, p.Err, p.Frontiers = p.Batches[:0], 0, nil, p.Log.Frontiers()
	}
}
