package engine

import (
	"time"

	"ringlog/engine/plan"
)

const (
	// reliefInterval is how often a shard looks for space to give back, and how often it tells the others of a shortage
	// or of space that it has freed.
	reliefInterval = time.Second
	// reliefPeriod is how long it goes on after the last shortage. The first logs of a deleted topic may end a shortage,
	// and the others must not wait for the next one.
	reliefPeriod = time.Minute
	// freedPoll is how often a shard without space retries after files were removed, for freedPeriod: file systems may
	// free blocks some time after the unlink.
	freedPoll, freedPeriod = 50 * time.Millisecond, 2 * reliefInterval
)

// relief makes a shard give back at once what it would otherwise keep for a while, when any shard on its file system is
// out of space: deleted files, leased and spare segments, and what retention has yet to look at.
type relief struct {
	// shortUntil and recentUntil follow the last shortage. pollUntil follows the last removal.
	shortUntil, recentUntil, pollUntil time.Duration
	// The earliest times of the next round, and of the next messages to the other shards.
	roundAt, askAt, tellAt time.Duration
	timer                  timer
}

// outOfSpace reports whether something on the shard's file system finds no space now.
func (s *shard) outOfSpace() bool { return s.now < s.relief.shortUntil || s.scarce() }

// spaceIsTight reports whether the file system is out of space, recently was, or has less than twice the minimum.
func (s *shard) spaceIsTight() bool { return s.spaceRunsOut() || s.scarce() }

// spaceRunsOut is spaceIsTight without a scan of the logs.
func (s *shard) spaceRunsOut() bool {
	return s.now < s.relief.recentUntil || s.space.known && s.space.free < 2*s.space.min
}

// onFileSystem runs f on this shard, and soon on the others that share its file system.
func (s *shard) onFileSystem(f func(*shard)) {
	f(s)
	for other := range s.fileSystemShards {
		if other != s {
			other.post(func(j *job) error {
				f(j.shard)
				return nil
			})
		}
	}
}

// fileSystemShards yields the shards of all online disks on this shard's file system.
func (s *shard) fileSystemShards(yield func(*shard) bool) {
	for _, v := range s.engine.volumes {
		if v.fileSystem.Load() != s.volume.fileSystem.Load() || v.err() != nil {
			continue
		}
		for _, other := range v.shards {
			if !yield(other) {
				return
			}
		}
	}
}

// askForSpace takes an operation that found the disk full.
func (s *shard) askForSpace() {
	if s.now < s.relief.askAt {
		return
	}
	s.relief.askAt = s.now + reliefInterval/2
	s.onFileSystem(func(s *shard) {
		s.relief.shortUntil = s.now + 2*reliefInterval
		s.relief.begin(s)
	})
}

// begin starts or prolongs the rounds.
func (r *relief) begin(s *shard) {
	r.recentUntil = s.now + reliefPeriod
	if s.now >= r.roundAt {
		s.timers.set(&r.timer, s.now, r)
	}
}

// spaceFreed lets the shards that are out of space resume without waiting for their next poll.
func (s *shard) spaceFreed() {
	if s.now < s.relief.tellAt || !s.spaceIsTight() {
		return
	}
	s.relief.tellAt = s.now + reliefInterval
	s.onFileSystem(func(s *shard) {
		s.relief.pollUntil = s.now + freedPeriod
		s.timers.set(&s.relief.timer, s.now, &s.relief)
	})
}

func (r *relief) expire(s *shard) {
	if s.err != nil || s.closing {
		return
	}
	if s.now >= r.roundAt && s.now < r.recentUntil {
		r.roundAt = s.now + reliefInterval
		s.checkpointer.wakeRemovals(s)
		s.releaseSpares()
		s.sweepReserved()
		for l := range s.logs.all {
			l.startRetention()
		}
	}
	switch {
	case s.now < r.pollUntil:
		s.timers.set(&r.timer, s.now+freedPoll, r)
		s.retryForSpace()
	case s.now < r.recentUntil:
		s.timers.set(&r.timer, r.roundAt, r)
	}
}

// retryForSpace repeats what has found no space.
func (s *shard) retryForSpace() {
	if s.space.low { // its end retries the rest
		s.space.poll()
		return
	}
	s.reserve.keep()
	s.retryFull()
	for l := range s.logs.all {
		if l.side.unnamed != nil && l.usable() == nil {
			l.nameSegments()
		}
	}
}

// releaseSpares removes the freed segments that logs keep for reuse, while the disk is out of space. If that would not
// end the shortage, a log that is in use keeps its own: it is the only space that it can get.
func (s *shard) releaseSpares() {
	if !s.outOfSpace() {
		return
	}
	free := s.space.free
	for l := range s.logs.all {
		for _, f := range l.spares {
			free += f.prepared
		}
	}
	enough := !s.space.known || free-plan.PrepareStepMin >= s.space.min
	for l := range s.logs.all {
		if len(l.spares) == 0 || !l.steady() || l.held(holdPrepare) || l.space.resizing.held {
			continue
		}
		if idle := l.space.full == nil && s.since(l.active.appendedAt) > reliefPeriod; enough || idle {
			l.releaseSpares()
		}
	}
}

func (l *Log) releaseSpares() {
	spares := l.spares
	l.spares = nil
	l.hold(holdJob)
	l.shard.start("release spares of "+l.label, func(j *job) {
		var err error
		for _, f := range spares {
			if err = j.shard.files.close(j, f); err != nil {
				break
			}
			j.shard.checkpointer.removeFile(l, f.path(), f.prepared, 0)
		}
		l.release(holdJob)
		l.metaEnded("removing a spare segment", err)
	})
}
