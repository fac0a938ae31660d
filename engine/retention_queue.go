package engine

import (
	"encoding/binary"
	"math/rand/v2"
	"time"
)

// Partitions that were created together reach segment.ms and retention.ms together. Each roll or deletion takes a dozen
// file operations, and a thousand of them at once would delay every append of the shard. So after a small burst, logs
// wait in a queue, and keep appending to their old segment meanwhile.
//
// The queue drains within half of Options.RetentionInterval, and a shard that can have a queue checks its logs twice in
// that interval. Nothing is therefore later than the interval promises.

const (
	// retentionBurst is how many logs may roll or delete by time at once.
	retentionBurst = 32
	// retentionPause separates the others.
	retentionPause = 25 * time.Millisecond
)

// retentionQueue paces a shard's rolls and deletions by time.
type retentionQueue struct {
	logs   logList
	freeAt time.Duration // when the work admitted so far has had its pauses
	timer  timer
}

// admit reports whether l may roll or delete now. Otherwise its retention is started when its turn comes.
func (q *retentionQueue) admit(l *Log) bool {
	s := l.shard
	if s.logs.count <= retentionBurst || q.logs.count == 0 && q.take(s) {
		return true
	}
	if l.held(holdRetention) { // it is having its turn
		return false
	}
	if q.logs.count == 0 {
		s.timers.set(&q.timer, s.now+q.pause(s), q)
	}
	q.logs.push(l)
	return false
}

// take uses up one turn, if there is one.
func (q *retentionQueue) take(s *shard) bool {
	pause := q.pause(s)
	if q.freeAt-s.now >= retentionBurst*pause {
		return false
	}
	q.freeAt = max(q.freeAt, s.now) + pause
	return true
}

func (q *retentionQueue) pause(s *shard) time.Duration {
	return max(min(retentionPause, s.options.RetentionInterval/2/time.Duration(s.logs.count+1)), time.Microsecond)
}

func (q *retentionQueue) expire(s *shard) {
	for q.logs.count > 0 && q.take(s) {
		l := q.logs.pop()
		if !s.closing {
			l.startRetention()
		}
	}
	if q.logs.count > 0 {
		s.timers.set(&q.timer, s.now+q.pause(s), q)
	}
}

// segmentMillis is segment.ms less the active segment's jitter, which is random but the same after a restart.
func (l *Log) segmentMillis() int64 {
	c := &l.config
	millis := min(c.SegmentMillis, c.uncompactedSpanMillis())
	if c.SegmentJitterMillis <= 0 {
		return millis
	}
	seed := binary.LittleEndian.Uint64(l.id[:]) ^ binary.BigEndian.Uint64(l.id[len(l.id)-8:])
	random := rand.NewPCG(seed, uint64(l.active.BaseOffset)).Uint64()
	return millis - int64(random%uint64(min(c.SegmentJitterMillis, millis)))
}
