package engine

// readClocks takes the time of a turn.
func (s *shard) readClocks() {
	s.now = s.options.Monotonic()
	if s.options.Clock == nil {
		s.nowMillis = s.options.NowMillis()
		return
	}
	nowMillis, mayExpire := s.options.Clock()
	if s.expiryPaused && mayExpire && len(s.logs) > 0 && !s.closing {
		s.timers.set(&s.keeper.retention, s.now, s.keeper.retainer) // corrects provisional stamps, and deletes what is overdue
	}
	s.nowMillis, s.expiryPaused = nowMillis, !mayExpire
}

// expiryMillis is the time by which compaction judges ages. While expiry is paused it is 0, at which nothing is old.
func (s *shard) expiryMillis() int64 {
	if s.expiryPaused {
		return 0
	}
	return s.nowMillis
}
