package engine

import "slices"

// refusal reports the disk as full while the file system rejects a log's reservations, whatever free space it shows.
// A user's quota, for one, is invisible to statfs, so the watermark never sees it coming.
type refusal struct {
	active bool
	timer  timer
}

// isRefusal reports whether the file system, rather than the watermark, has denied space.
func isRefusal(err error) bool { return isFull(err) && !isWatermark(err) }

func (r *refusal) begin(s *shard) {
	r.active = true
	s.counters.space.low.Store(1)
	s.timers.set(&r.timer, s.now+noSpaceRetry, r)
}

// expire ends the report once every rejected log has got its space, or has failed or closed and no longer asks for any.
func (r *refusal) expire(s *shard) {
	if slices.ContainsFunc(s.logs, func(l *Log) bool { return l.usable() == nil && isRefusal(l.space.full) }) {
		r.begin(s)
		return
	}
	r.active = false
	s.space.publish()
}

// publish updates the gauge from which the disk's status and metrics say that it is full.
func (w *watermark) publish() {
	var full int64
	if w.low || w.refusal.active {
		full = 1
	}
	w.shard.counters.space.low.Store(full)
}
