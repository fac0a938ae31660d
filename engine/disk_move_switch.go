package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
)

// A directory sync that lacks a file descriptor is tried syncTries times, syncPause apart.
const (
	syncTries = 50
	syncPause = 100 * time.Millisecond
)

// errNotRenamed marks the failure of a rename that certainly had no effect.
var errNotRenamed = errors.New("engine: cannot rename the log's directory")

// trySwitch pauses the log, completes the copy and commits. If the copy is not complete within limit, the log resumes
// on its disk and switched is false.
func (m *dirMove) trySwitch(j *job, limit time.Duration) (switched bool, err error) {
	s, l := j.shard, m.log
	began := s.now
	// The shard expects the log as if it came from elsewhere, and so holds every request for it, in order.
	m.held = &moving{log: l, to: s}
	s.expect(m.held)
	l.transition(beginMove)
	l.paused.Store(true)
	s.timers.set(&m.timer, s.now+limit, m)
	defer m.resume()

	manifestBytes, err := m.completeCopy(j)
	if errors.Is(err, errCopyOutdated) {
		return false, nil
	}
	if err != nil || m.held == nil {
		return false, err
	}
	s.timers.clear(&m.timer)
	if err := m.commit(j); err != nil {
		return false, err
	}
	l.useCopy(manifestBytes)
	err = m.deliver(j)
	m.pauseTook = s.now - began
	return true, err
}

// expire ends a pause that takes too long.
func (m *dirMove) expire(*shard) { m.resume() }

// resume lets a paused log go on where it is.
func (m *dirMove) resume() {
	s, l, held := m.source.shard, m.log, m.held
	if held == nil {
		return
	}
	s.timers.clear(&m.timer)
	l.paused.Store(false)
	if m.detached {
		s.counters.waiting.Add(-l.waiting.length()) // adopt counts them again
	} else {
		l.transition(endMove)
		if !s.closing {
			l.retryWaiting()
		}
	}
	m.held, m.detached = nil, false
	s.arrived(held)
}

// completeCopy brings the paused log to rest and makes the target's directory a durable copy of it. It returns the size
// of log.meta. The result is void if the pause has ended meanwhile.
func (m *dirMove) completeCopy(j *job) (manifestBytes int64, err error) {
	s, l := j.shard, m.log
	m.startFlush()
	err = m.await(j, moveStall, func() bool {
		if l.flushed.offset == l.next.offset {
			s.journal.pace.forget(l)
		}
		return m.held == nil || l.atRest()
	})
	if err != nil || m.held == nil {
		return 0, err
	}
	s.letGo(l)
	m.detached = true
	if err := m.copyRound(j); err != nil || m.held == nil {
		return 0, err
	}
	if left := m.remaining(); left != 0 || l.firstUnnamed() != nil {
		return 0, fmt.Errorf("engine: the copy of a log at rest is incomplete by %d bytes", left)
	}
	if err := m.on(j, &m.source, l.checkNoneRestored); err != nil || m.held == nil {
		return 0, err
	}
	directory, content := m.name.In(segment.MoveFuture).String(), l.manifest().Encode()
	entry, _ := l.checkpointEntry()
	return int64(len(content)), m.on(j, &m.target, func(j *job) error {
		if err := m.enter(j, entry); err != nil {
			return err
		}
		if l.assumedStart > 0 {
			if err := j.writeStartMarker(directory, l.assumedStart); err != nil {
				return err
			}
		}
		return j.replaceFile(directory, segment.ManifestName, segment.ManifestNewName, content, true)
	})
}

// reopenCopy removes the log.meta of a pause that was given up, so that only a complete copy has one.
func (m *dirMove) reopenCopy(j *job) error {
	err := j.simple(disk.Unlink, m.futurePath(segment.ManifestName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return j.simple(disk.SyncDirectory, m.name.In(segment.MoveFuture).String())
}

// commit retires the source and promotes the copy. If it is unknown whether a rename has happened, the log is
// poisoned: neither directory may take appends, because the next startup may choose the other.
func (m *dirMove) commit(j *job) error {
	s, l := j.shard, m.log
	live, retired, future := l.directory, m.name.In(segment.MoveRetired).String(), m.name.In(segment.MoveFuture).String()
	rename := func(x *moveEnd, from, to string) error {
		m.committing = x.shard.volume
		return m.on(j, x, func(j *job) error { return j.renameLog(from, to) })
	}
	err := m.on(j, &m.source, func(j *job) error {
		for _, f := range l.allFiles() {
			if m.detached {
				_ = s.files.close(j, f) // everything is durable
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err = rename(&m.source, live, retired); errors.Is(err, errNotRenamed) {
		return err
	}
	if err == nil {
		if err = m.to.err(); err != nil {
			err = fmt.Errorf("%w: %w", errNotRenamed, err)
		} else {
			err = rename(&m.target, future, live)
		}
		if err == nil || errors.Is(err, errNotRenamed) && rename(&m.source, retired, live) == nil {
			return err
		}
		l.directory = retired // for readers
	}
	m.keepCopy = true
	entry, _ := l.checkpointEntry()
	copyName := m.name.In(segment.MoveFuture)
	s.engine.mover.keep(l.id, leftover{volume: m.from, path: retired, name: m.name.In(segment.MoveRetired), guessed: true},
		leftover{volume: m.to, path: future, name: copyName, entry: entry, guessed: true},
		leftover{volume: m.to, path: live, name: copyName, guessed: true})
	l.fail(fmt.Errorf("the switch to %s was interrupted; reopening both disks, or a restart, completes or undoes it: %w", m.to.options.Directory, err))
	return err
}

// renameLog renames a log's directory durably.
func (j *job) renameLog(from, to string) error {
	if err := j.rename(from, to); isShortage(err) {
		return fmt.Errorf("%w: %w", errNotRenamed, err)
	} else if err != nil {
		return err
	}
	err := j.simple(disk.SyncDirectory, ".")
	for try := 0; isShortage(err) && try < syncTries; try++ {
		if err = j.sleep(syncPause); err == nil {
			err = j.simple(disk.SyncDirectory, ".")
		}
	}
	return err
}

// useCopy makes the log describe the files on the target, which end where their batches do.
func (l *Log) useCopy(manifestBytes int64) {
	for _, f := range l.allFiles() {
		l.shard.indexes.forget(f)
		f.prepared, f.limit, f.recycled = plan.RoundUp(f.Bytes), noLimit, false
	}
	l.coming, l.spares, l.cleaning.doubtful = nil, nil, nil
	l.space.lookAt, l.space.full, l.space.overdraft = 0, nil, logOverdraft{}
	l.meta = pair{directory: l.directory, name: segment.ManifestName, there: true, bytes: manifestBytes}
}

// deliver hands the log and the requests that wait for it to the target's shard, and discards the source.
func (m *dirMove) deliver(j *job) error {
	s, l, target := j.shard, m.log, m.target.shard
	e := s.engine
	m.keepCopy = true
	e.assigned.put(l.id, m.to)
	m.from.placement.forget(l.id)
	s.forgetOnDisk(l.id)

	next, passed := &moving{log: l, to: target}, false
	e.redirect(next, s, &call{run: func(*job) error { passed = true; return nil }, ended: make(chan struct{})})
	err := j.until(func() bool { return passed })
	held := m.held
	m.held, m.detached = nil, false
	delete(s.arrivals, l.id)
	l.paused.Store(false)
	for held.waiting.head != nil {
		l.waiting.push(held.waiting.pop())
	}
	for _, read := range held.reads {
		read.answerEmpty()
	}
	if err != nil {
		l.shut(ErrClosed)
		l.tail.drop(l)
		return err
	}
	if err := s.sendAway(next); err != nil {
		return err
	}
	target.post(func(*job) error {
		target.checkpointer.wantCheckpoint(target)
		return nil
	})
	if len(m.to.shards) > 1 {
		m.to.shards[0].post(m.to.placement.save) // only speed depends on it
	}
	s.post(func(j *job) error { return s.discard(j, m.name.In(segment.MoveRetired).String(), m.name) })
	return nil
}
