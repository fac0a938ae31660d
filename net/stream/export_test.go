package stream

import (
	"time"

	"ringlog/internal/base/stages"
)

// ExpireDirectGap lets the next response be written directly, however soon it follows the last.
func (l *Light) ExpireDirectGap() {
	for at := range l.connection.listener.directAt.All {
		at.Store(int64(-directGap))
	}
}

// Overload makes the loop count as overloaded with large frames for the next hour.
func (s *Scratch) Overload() {
	s.bulk = bulkLoad{windowStart: stages.Now() + time.Hour, overloaded: true}
}

// Relieve does the opposite.
func (s *Scratch) Relieve() { s.bulk = bulkLoad{windowStart: stages.Now() + time.Hour} }
