package engine

// PauseScope says which rules of retention a pause of expiry suspends. Segments below the start offset are always deleted.
type PauseScope uint8

const (
	// PauseAge suspends retention by age.
	PauseAge PauseScope = iota
	// PauseWallClock still deletes segments that Options.Monotonic shows to be past their retention.
	PauseWallClock
	// PauseRetention suspends retention by age and by size, and compaction.
	PauseRetention
	// PauseCompaction suspends retention by age, and compaction.
	PauseCompaction
)

// readClocks takes the time of a turn.
func (s *shard) readClocks() {
	s.now = s.options.Monotonic()
	if s.options.Clock == nil {
		s.nowMillis = s.options.NowMillis()
		return
	}
	nowMillis, mayExpire := s.options.Clock()
	if s.expiryPaused && mayExpire && s.logs.count > 0 && !s.closing {
		s.checkpointer.halfway = false
		s.timers.set(&s.checkpointer.retention, s.now, s.checkpointer.retainer) // corrects provisional stamps, and deletes what is overdue
	}
	s.nowMillis, s.expiryPaused = nowMillis, !mayExpire
}

// pauses reports whether expiry is paused with that scope, which must not be PauseAge.
func (s *shard) pauses(scope PauseScope) bool {
	return s.expiryPaused && s.options.PauseScope != nil && s.options.PauseScope() == scope
}

// holdsCompaction does not wait for the pause to begin, because no other replica can undo a compaction.
func (s *shard) holdsCompaction() bool {
	if s.options.PauseScope == nil {
		return false
	}
	scope := s.options.PauseScope()
	return scope == PauseRetention || scope == PauseCompaction
}

// expiryMillis is the time by which compaction judges ages. While expiry is paused it is 0, at which nothing is old.
func (s *shard) expiryMillis() int64 {
	if s.expiryPaused {
		return 0
	}
	return s.nowMillis
}
