package engine

import (
	"cmp"
	"math"
	"sync"
	"time"

	"ringlog/engine/plan"
)

const (
	// A move has two buffers of moveChunkBytes, or of up to moveChunkBytesMax if a disk is slow.
	moveChunkBytes    = 1 << 20
	moveChunkBytesMax = 32 << 20
	// moveMemoryShare bounds the larger buffers of all moves to this part of the size of the cold pool.
	moveMemoryShare = 3
	// throttlePoll is how soon a waiting move notices a new rate.
	throttlePoll = 200 * time.Millisecond
)

// moveThrottle is the rate limit that all moves share. The zero value has no limit.
type moveThrottle struct {
	mu      sync.Mutex
	limited bool
	rate    int64
	changes uint64
	readyAt time.Duration
}

// SetMoveRate limits what all moves between disks copy per second. 0 suspends them, and math.MaxInt64 is no limit.
func (e *Engine) SetMoveRate(bytesPerSecond int64) {
	t := &e.mover.throttle
	t.mu.Lock()
	defer t.mu.Unlock()
	if limited := bytesPerSecond != math.MaxInt64; limited != t.limited || limited && bytesPerSecond != t.rate {
		t.limited, t.rate, t.readyAt = limited, bytesPerSecond, 0
		t.changes++
	}
}

// moveGrant allows a move to copy bytes at a time, unless the rate changes before.
type moveGrant struct {
	bytes   int64
	at      time.Duration
	changes uint64
}

// reserve grants up to wanted bytes in whole blocks: about a tenth of a second's worth, or a second's for the larger
// chunks of a slow disk.
func (t *moveThrottle) reserve(now time.Duration, wanted int64) moveGrant {
	t.mu.Lock()
	defer t.mu.Unlock()
	g := moveGrant{bytes: wanted, at: now, changes: t.changes}
	switch {
	case !t.limited:
	case t.rate <= 0:
		g.at = math.MaxInt64
	default:
		allowed := t.rate / 10
		if wanted > moveChunkBytes {
			allowed = t.rate
		}
		g.bytes, g.at = min(g.bytes, plan.RoundUp(allowed+1)), max(now, t.readyAt)
		t.readyAt = g.at + time.Duration(float64(g.bytes)/float64(t.rate)*float64(time.Second))
	}
	return g
}

func (t *moveThrottle) revoked(g moveGrant) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return g.changes != t.changes
}

// chunkBytes returns how much to read or write at once: what the scheduler of a slow disk asks for. If both disks are
// slow, the lower depth counts, so that no step takes much longer than a few round trips.
//
// It releases the free buffer if that exceeds the move's share of memory, which shrinks when other moves start.
func (m *dirMove) chunkBytes(s *shard) int64 {
	source, target := m.source.depth.Load(), m.target.depth.Load()
	depth := min(cmp.Or(source, target), cmp.Or(target, source))
	q := &s.engine.mover
	q.mu.Lock()
	buffers := 2 * int64(max(len(q.running), 1))
	q.mu.Unlock()
	memory := s.options.Cold.LimitBytes() / moveMemoryShare / buffers
	if int64(len(m.buffers[0])) > max(memory, moveChunkBytes) {
		m.buffers[0] = nil
	}
	return max(min(depth, memory, moveChunkBytesMax)/moveChunkBytes, 1) * moveChunkBytes
}

// pace waits until the move may copy up to wanted bytes and returns how many. A paused log does not wait.
func (m *dirMove) pace(j *job, wanted int64) (int64, error) {
	s := j.shard
	t := &s.engine.mover.throttle
	g := t.reserve(s.now, wanted)
	for m.held == nil && s.now < g.at {
		if err := m.await(j, min(g.at-s.now, throttlePoll), func() bool { return false }); err != errMoveStalled {
			return 0, err
		}
		if t.revoked(g) {
			g = t.reserve(s.now, wanted)
		}
	}
	return g.bytes, nil
}
