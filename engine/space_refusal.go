package engine

// refusal reports the disk as full while a log's reservations are rejected although the watermark is not reached.
// A user's quota is invisible to statfs, and the space above the watermark may be too small for the waiting batch.
type refusal struct {
	active bool
	timer  timer
}

func (r *refusal) begin(s *shard) {
	r.active = true
	s.counters.space.low.Store(1)
	s.timers.set(&r.timer, s.now+noSpaceRetry, r)
}

// expire ends the report once every rejected log has got its space, or has failed or closed and no longer asks for any.
func (r *refusal) expire(s *shard) {
	if s.logs.contains(func(l *Log) bool { return l.usable() == nil && isFull(l.space.full) }) {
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
