package engine

import "time"

// backlogWatch measures how long appends wait in the shard's write queue. That queue keeps the device's own queue short,
// so the age of operations does not show an overload.
//
// It follows one queued log at a time, until that has written what it had when it was chosen. It counts the ticks of
// deviceWatch, so it costs an append nothing, and a paused process adds none.
type backlogWatch struct {
	log          *Log // or nil
	end          int64
	waited, last time.Duration // by this log, and by the one before it
}

// tick returns the wait.
func (b *backlogWatch) tick(s *shard) time.Duration {
	if b.waits(s) {
		b.waited += eraLength
		return max(b.waited, b.last)
	}
	for _, queue := range [...]*logList{&s.queue.writers, &s.queue.logs} {
		if queue.count > 0 {
			l := queue.front()
			*b = backlogWatch{log: l, end: l.next.offset, last: b.waited}
			return b.last
		}
	}
	*b = backlogWatch{}
	return 0
}

func (b *backlogWatch) waits(s *shard) bool {
	l := b.log
	return l != nil && s.holds(l) && s.owns(l) && l.usable() == nil && max(l.written, l.durable) < min(b.end, l.next.offset)
}
