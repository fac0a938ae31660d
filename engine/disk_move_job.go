package engine

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/scheduler"
	"ringlog/engine/segment"
	"ringlog/internal/base/stages"
)

const (
	// moveStall is how long a move waits for one step on either disk, for each moveChunkBytes of its buffers.
	moveStall = 30 * time.Second
	// A log is paused when pauseBytes are left to copy, or pauseBytesMax and the rounds no longer gain much.
	pauseBytes    = 1 << 20
	pauseBytesMax = 32 << 20
	// A pause that has not reached the commit after pauseLimit is given up. Each retry allows twice as long.
	pauseLimit    = time.Second
	pauseLimitMax = 8 * time.Second
	pauseTries    = 4
	// A pause takes up to so many round trips of each disk. One that is given up has delayed requests for nothing.
	// slowPauseLimitMax stays below the clients' request timeout.
	pauseSourceTrips  = 30
	pauseTargetTrips  = 60
	slowPauseLimitMax = 20 * time.Second
)

// dirMove is one move of a log to another disk.
type dirMove struct {
	log                       *Log
	to                        *volume
	startedOn                 int // index of the log's disk when the move left the queue; under mover.mu
	name                      segment.MoveName
	canceled, aborted         atomic.Bool
	copiedBytes, copiedOffset atomic.Int64

	// The rest belongs to the source shard.
	from           *volume
	source, target moveEnd
	copies         map[string]*fileCopy // by file name
	buffers        [2][]byte
	writing        *call          // uses buffers[1]
	unverified     []writtenChunk // of the target's open file
	flushing       bool
	recorded       bool // Options.RecordDisk has been called
	fallsBehind    bool // a round has not gained on the appends; on the target, they earn the copy no share
	recheck        bool // a file has failed its check in this round, and is copied again before any pause

	held       *moving // the requests that wait, while the log is paused
	detached   bool    // the paused log is at rest, and its shard has let go of it
	committing *volume // the disk whose rename is awaited; the move can no longer be canceled
	keepCopy   bool    // the target's directory is the log, or may become it
	timer      timer   // ends the pause
	pauseTook  time.Duration
}

// moveEnd is one of the two disks. A move reaches each through jobs on its shard, so a disk that hangs never blocks
// the move itself. lock and file belong to these jobs.
type moveEnd struct {
	shard *shard
	lock  jobLock
	file  disk.File    // 0 if none is open
	depth atomic.Int64 // the scheduler's TransferDepth after the last step
	trip  atomic.Int64 // and its TransferTrip
}

func (x *moveEnd) closeFile(j *job) error {
	file := x.file
	if x.file = 0; file == 0 {
		return nil
	}
	return j.close(file)
}

// run is the job.
func (m *dirMove) run(j *job) error {
	j.countAs(stages.DiskMove)
	s, l := j.shard, m.log
	if err := j.awaitArrival(l.id); err != nil {
		return err
	}
	if err := s.mayMove(l); err != nil || s.volume == m.to {
		return err
	}
	m.from, m.source.shard = s.volume, s
	if err := m.obstacle(); err != nil {
		return err
	}
	slot, _ := s.engine.place(m.to, l.id)
	m.target.shard = m.to.shards[slot]
	err := m.copyAndSwitch(j)
	m.begin(&m.source, m.source.closeFile)
	if err != nil {
		m.abort()
	}
	if err != nil && m.recorded && !m.keepCopy {
		_ = m.recordDisk(j, m.from) // otherwise the log waits for both disks at the next startup
	}
	return err
}

// recordDisk calls Options.RecordDisk.
func (m *dirMove) recordDisk(j *job, to *volume) error {
	record := j.shard.engine.options.RecordDisk
	if m.recorded = record != nil; !m.recorded {
		return nil
	}
	return j.offload(func() error { return record(m.log.id, m.from.index, to.index) })
}

func (m *dirMove) copyAndSwitch(j *job) error {
	if err := m.prepareTarget(j); err != nil {
		return err
	}
	pauses, copied := 0, int64(0)
	for {
		before, copiedBefore := m.remaining(), m.copiedBytes.Load()
		m.recheck = false
		if !m.flushing {
			m.startFlush()
		}
		// A slow disk takes seconds for the flush. After a long round, there is enough to copy meanwhile.
		overlaps := copied > pauseBytes && m.source.depth.Load() > 0
		err := m.await(j, moveStall, func() bool { return overlaps || !m.flushing })
		if err == nil {
			m.log.copying = true
			err = m.copyRound(j)
			m.log.copying = false
		}
		if err != nil && !errors.Is(err, errCopyOutdated) {
			return err
		}
		left := m.remaining()
		copied = m.copiedBytes.Load() - copiedBefore
		gained := left < before-before/8
		m.fallsBehind = m.fallsBehind || !gained
		if m.recheck || left > pauseBytesMax || left > pauseBytes && gained {
			continue
		}
		if !m.recorded {
			if err := cmp.Or(m.recordDisk(j, m.to), m.obstacle()); err != nil {
				return err
			}
		}
		limit := m.pauseLimit(pauses)
		if switched, err := m.trySwitch(j, limit); switched || err != nil {
			return err
		}
		pauses++
		if pauses == pauseTries {
			return fmt.Errorf("engine: the copy cannot be completed in a pause of %v: the disks are too slow or too busy", limit)
		}
		if err := m.on(j, &m.target, m.reopenCopy); err != nil {
			return err
		}
	}
}

func (m *dirMove) hasSlowDisk() bool { return m.source.depth.Load() > 0 || m.target.depth.Load() > 0 }

// pauseLimit returns how long a pause may take after so many that were given up.
func (m *dirMove) pauseLimit(failed int) time.Duration {
	expected := time.Duration(max(pauseSourceTrips*m.source.trip.Load(), pauseTargetTrips*m.target.trip.Load()))
	limitMax := min(max(2*expected, pauseLimitMax), slowPauseLimitMax)
	return min(max(expected, pauseLimit)<<failed, limitMax)
}

// prepareTarget creates the future directory and enters the log in the target's checkpoint, as Engine.announce does.
// The entry also replaces any from an earlier stay on that disk.
func (m *dirMove) prepareTarget(j *job) error {
	entry, _ := m.log.checkpointEntry()
	bytes := m.remaining()
	return m.on(j, &m.target, func(j *job) error {
		s := j.shard
		err := j.simple(disk.MakeDirectory, m.name.In(segment.MoveFuture).String())
		if err == nil {
			err = j.simple(disk.SyncDirectory, ".")
		}
		if err == nil {
			err = s.space.take(j, bytes)
		}
		if err != nil {
			return err
		}
		s.space.give(bytes)
		return m.enter(j, entry)
	})
}

// enter makes the log's entry in the target's checkpoint durable. After an abort the entry may belong to a later move.
func (m *dirMove) enter(j *job, entry segment.CheckpointLog) error {
	if m.aborted.Load() {
		return errMoveCanceled
	}
	entry.Limit = noLimit
	j.shard.checkpointer.put(entry)
	return j.shard.checkpointer.checkpointNow(j)
}

// startFlush has the log write what it has to its segments, and sets flushing until then.
func (m *dirMove) startFlush() {
	l := m.log
	m.flushing = true
	l.hold(holdJob)
	l.shard.start("flush "+l.label, func(j *job) {
		_ = l.waitFlushed(j, l.next.offset) // a failure becomes an obstacle
		l.release(holdJob)
		m.flushing = false
	})
}

// abort removes the copy, unless it may be needed.
func (m *dirMove) abort() {
	m.to.placement.forget(m.log.id)
	if m.keepCopy {
		return
	}
	m.aborted.Store(true)
	m.target.shard.post(func(j *job) error { // not behind a stalled step, which the next move may overtake
		j.shard.checkpointer.forget(m.log.id)
		return nil
	})
	m.begin(&m.target, func(j *job) error {
		_ = m.target.closeFile(j) // the file is about to be removed
		return j.shard.discard(j, m.name.In(segment.MoveFuture).String(), m.name)
	})
}

// obstacle returns why the move cannot go on, or nil.
func (m *dirMove) obstacle() error {
	s := m.source.shard
	if m.committing != nil {
		return m.committing.err()
	}
	switch err := cmp.Or(m.from.err(), m.to.err()); {
	case err != nil:
		return err
	case m.canceled.Load():
		return errMoveCanceled
	case s.closing:
		return ErrClosed
	case s.err != nil:
		return fmt.Errorf("%w: %w", ErrPoisoned, s.err)
	case m.held == nil && (!s.owns(m.log) || m.log.shard != s):
		return errMoved
	}
	return m.log.usable()
}

// await waits for condition. It returns an obstacle as soon as there is one, and errMoveStalled after limit.
func (m *dirMove) await(j *job, limit time.Duration, condition func() bool) (err error) {
	s := j.shard
	clock := sleeper{job: j}
	s.timers.set(&clock.timer, s.now+limit, &clock)
	defer s.timers.clear(&clock.timer)
	waitErr := j.until(func() bool {
		if err = m.obstacle(); err != nil || condition() {
			return true
		}
		if clock.fired {
			err = errMoveStalled
		}
		return clock.fired
	})
	s.inbox.send(message{}) // until resumes jobs after the turn's other work, so what follows needs another turn
	return cmp.Or(waitErr, err)
}

// post runs f as a job on s without waiting for it. It is safe for use by any goroutine.
func (s *shard) post(f func(j *job) error) {
	s.inbox.send(message{call: &call{run: f, ended: make(chan struct{})}})
}

// begin starts f on one of the disks, after the earlier steps there.
func (m *dirMove) begin(x *moveEnd, f func(j *job) error) *call {
	source, class := m.source.shard, scheduler.Background
	if appendsWait := m.held != nil; appendsWait || m.fallsBehind && x == &m.target {
		class = scheduler.Foreground
	}
	c := &call{ended: make(chan struct{}), done: func(error) { source.inbox.send(message{}) }, run: func(j *job) error {
		if err := x.lock.lock(j); err != nil {
			return err
		}
		defer x.lock.unlock(j.shard)
		began := j.shard.now
		j.class, j.urgent = class, func() bool { return j.shard.since(began) > moveStall/4 }
		err := f(j)
		x.depth.Store(j.shard.queue.policy.TransferDepth(class))
		x.trip.Store(int64(j.shard.queue.policy.TransferTrip()))
		return err
	}}
	if !x.shard.inbox.send(message{call: c}) {
		c.finish(ErrClosed)
	}
	return c
}

// join waits for a step. After an error the step may still be running.
func (m *dirMove) join(j *job, c *call) error {
	chunks := max(len(m.buffers[0]), len(m.buffers[1]), moveChunkBytes) / moveChunkBytes // the disk may have slowed since they grew
	if err := m.await(j, time.Duration(chunks)*moveStall, c.hasEnded); err != nil {
		return err
	}
	return c.err
}

// on runs f on one of the disks and waits for it.
func (m *dirMove) on(j *job, x *moveEnd, f func(j *job) error) error { return m.join(j, m.begin(x, f)) }

func (c *call) hasEnded() bool {
	select {
	case <-c.ended:
		return true
	default:
		return false
	}
}
