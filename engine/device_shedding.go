package engine

import (
	"errors"
	"time"

	"ringlog/internal/base/stages"
)

// An append that waits for room holds request memory, or the credit of a replication link, and all disks share those.
// An overloaded disk would take all of them for as long as the overload lasts. So, like a hung one (handleStall), it
// rejects the appends that would wait after a quarter of Options.DiskTimeout. It does so only for the sake of another
// disk that is in use and keeps up; otherwise waiting is the better back-pressure.
//
// While requests wait for memory, the other disk's appends may be among them, unread. Any disk with logs then counts as in use.

// ErrDiskSlow is wrapped with ErrNoSpace when an overloaded disk rejects an append for the sake of the other disks. It
// does not count in LogState.NoSpace.
var ErrDiskSlow = errors.New("its disk is overloaded")

// backlogShedding decides whether a shard rejects appends because of its backlog. It counts the ticks of deviceWatch.
type backlogShedding struct {
	active bool
	// slowFor is how long appends have been queueing, or 0 while the backlog is below SlowAfter.
	slowFor time.Duration
	// othersIdleFor is how long the disks that keep up have not been in use.
	othersIdleFor time.Duration
	othersAppends int64
}

// tick takes the shard's backlog.
func (b *backlogShedding) tick(s *shard, backlog time.Duration) {
	after := s.options.DiskTimeout / 4
	if backlog < SlowAfter || after == 0 {
		*b = backlogShedding{}
		return
	}
	appends, found := s.engine.appendsOfOtherFastDisks(s.volume, s.now)
	requestsWait := s.options.RequestsWait != nil && s.options.RequestsWait()
	switch {
	case b.slowFor == 0:
		b.slowFor, b.othersIdleFor = SlowAfter, after
	case appends != b.othersAppends || requestsWait:
		b.slowFor, b.othersIdleFor = b.slowFor+eraLength, 0
	default:
		b.slowFor, b.othersIdleFor = b.slowFor+eraLength, b.othersIdleFor+eraLength
	}
	wasActive := b.active
	b.othersAppends = appends
	b.active = found && b.slowFor >= after && b.othersIdleFor < after
	if b.active && !wasActive {
		s.logger.Warn("the disk is overloaded: rejecting the appends that would wait for it, so that they do not delay the other disks",
			"shard", s.number, "directory", s.options.Directory, "age", backlog)
		for l := range s.logs.all {
			l.retryWaiting()
		}
	}
}

// rejects reports whether an append that finds no room in l must not wait. A light log is exempt, because its
// waiting appends hold little memory, and a rejection would break the Series of a coordinator.
func (b *backlogShedding) rejects(l *Log) bool {
	return b.active && l.lacks != stages.LogChange && !l.takesReserve(0)
}

// appendsOfOtherFastDisks counts the appends of the other disks that have logs, respond and have no backlog.
func (e *Engine) appendsOfOtherFastDisks(slow *volume, now time.Duration) (appends int64, found bool) {
	for _, v := range e.volumes {
		if v == slow || v.err() != nil || v.unresponsive(now) >= SlowAfter || v.backlog() > eraLength {
			continue
		}
		for _, s := range v.shards {
			found = found || s.counters.logs.Load() > 0
			appends += s.counters.appends.Load()
		}
	}
	return appends, found
}
