package engine

import "math/bits"

// Budgets of the whole engine, such as index memory and descriptors, are divided among the shards that are in use. One busy
// shard of eight therefore has what the only shard would have. A shard that comes into use takes its part at once, and the
// others give theirs back as they go on.

// shardShare says with how many shards in use this one shares a budget. Each number includes the shard itself.
type shardShare struct {
	inUse  uint64 // the value of Engine.inUse that the numbers are of
	engine int64
	disk   int64
	tail   int64 // of all disks, that keep their tails in the same pool
}

// isInUse reports whether the shard has logs, or will get the next ones.
func (s *shard) isInUse() bool {
	return s.slot == 0 || s.options.Placement != PlaceByLoad || s.logs.count+len(s.opening)+len(s.arrivals) > 0
}

// usesShard reports whether s was in use at its last turn. Any goroutine may call it.
func (e *Engine) usesShard(s *shard) bool { return e.inUse.Load()&(1<<s.number) != 0 }

// beginSharing divides the budgets for the first time. REQUIRES: no shard runs yet.
func (e *Engine) beginSharing() {
	for _, s := range e.shards {
		s.publishUse()
		s.meter.enabled = s.options.Placement == PlaceByLoad && len(s.volume.shards) > 1
		s.meter.wake(s.now)
	}
	for _, s := range e.shards {
		s.divideBudgets()
	}
}

func (s *shard) publishUse() {
	if s.isInUse() != s.engine.usesShard(s) {
		if s.isInUse() {
			s.engine.inUse.Or(1 << s.number)
		} else {
			s.engine.inUse.And(^(1 << s.number))
		}
	}
}

// followUse divides the budgets again if a shard has come into use or has left it.
func (s *shard) followUse() {
	if s.engine.inUse.Load() != s.share.inUse {
		s.divideBudgets()
		s.files.shrink(s)
	}
}

func (s *shard) divideBudgets() {
	s.share = shardShare{inUse: s.engine.inUse.Load()}
	var ofDiskAndTail int64
	for rest := s.share.inUse | 1<<s.number; rest != 0; rest &= rest - 1 {
		other := s.engine.shards[bits.TrailingZeros64(rest)]
		sameTail := s.engine.tailPool(other.volume, other.slot) == s.options.Tail
		s.share.engine++
		if sameTail {
			s.share.tail++
		}
		if other.volume == s.volume {
			s.share.disk++
			if sameTail {
				ofDiskAndTail++
			}
		}
	}
	if s.engine.several() {
		s.tail.dirtyMax = s.tail.pool.LimitBytes() / 2 / ofDiskAndTail
	}
	s.files.setLimit(max(s.options.FilesOpenMax/int(s.share.engine), filesOpenMin))
	if rate := s.options.ScrubBytesPerSecond; rate > 0 {
		s.scrubber.plan.BytesPerSecond = max(rate/s.share.engine, 1)
	}
}

// hasNothing reports whether the shard neither holds memory for logs nor can be waiting for any.
func (s *shard) hasNothing() bool {
	cold := &s.reads.cold
	return !s.isInUse() && !s.begged && cold.head == nil && len(s.jobs)-s.jobsEnded == len(cold.idle)
}

// tellAboutMemory sends s a message about the pools, unless it sleeps and has nothing.
func (s *shard) tellAboutMemory(m message) {
	if !s.dormant.Load() {
		s.inbox.send(m)
	}
}
