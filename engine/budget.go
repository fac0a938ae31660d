package engine

import (
	"errors"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/internal/base/stages"
)

const (
	// recallTimeout bounds each wait of an append for the other shards, one of which may hang.
	recallTimeout = 5 * time.Second
	// recallPause follows a recall that has found nothing.
	recallPause = 100 * time.Millisecond
)

// spaceBudget applies plan.Budget. Each shard publishes what its logs have reserved, decides from the sums of its file
// system, and truncates the files that hold too much. A periodic sweep does that slowly. A recall does it at once, on
// all shards, before an append is rejected.
//
// A truncation ends above the last accepted batch, so it concerns no write, journal entry or fetch. It needs no fsync:
// recovery takes a file's size from the directory, and either size is valid.
type spaceBudget struct {
	sweeping  bool
	shrinking jobLock // held during a truncation, whose bytes count as neither reserved nor free
	recalling jobLock
	recalls   uint64        // that have ended
	recallAt  time.Duration // the earliest time of the next one
}

// diskBudget returns the budget of the shard's file system.
func (s *shard) diskBudget() plan.Budget {
	b := plan.Budget{Known: s.space.known, FreeBytes: s.space.free - s.space.min}
	for other := range s.fileSystemShards {
		b.ReservedBytes += other.counters.space.reserved.Load()
		b.Writers += other.counters.space.writers.Load()
	}
	return b
}

// stepMax returns the largest step that the log may reserve, and counts it as a writer.
func (l *Log) stepMax() int64 {
	if !l.space.writer {
		l.space.writer = true
		l.shard.counters.space.writers.Add(1)
	}
	return l.shard.diskBudget().StepMax()
}

// countReserved publishes the shard's part of the budget.
func (s *shard) countReserved() {
	var reserved, writers int64
	for l := range s.logs.all {
		if l.space.writer = l.lastAppended().witnessed && !l.isIdle(); l.space.writer {
			writers++
		}
		for f := range l.reservingFiles {
			reserved += f.unusedBytes()
		}
	}
	s.counters.space.reserved.Store(reserved)
	s.counters.space.writers.Store(writers)
}

// lastAppended returns the segment that has the time of the last append.
func (l *Log) lastAppended() *segmentFile {
	if n := len(l.segments); n > 1 && l.active.Bytes == 0 {
		return l.segments[n-2]
	}
	return l.active
}

func (l *Log) isIdle() bool {
	return l.shard.since(max(l.lastAppended().appendedAt, l.space.copiedAt)) > plan.IdleAfter
}

// reservingFiles yields the segments and the files for later ones.
func (l *Log) reservingFiles(yield func(*segmentFile) bool) {
	for _, files := range [...][]*segmentFile{l.segments, l.spares, {l.coming}} {
		for _, f := range files {
			if f != nil && !yield(f) {
				return
			}
		}
	}
}

// unusedBytes is the space after the last accepted batch, whether or not that has been written.
func (f *segmentFile) unusedBytes() int64 {
	if f.absent || f.sealedAbsent() { // the file may have been put back, with records that f.Bytes does not count
		return 0
	}
	return max(f.prepared-plan.RoundUp(f.Bytes), 0)
}

// excessBytes returns how much f has to give back. A damaged file stays as it is, because its end may be unknown.
func (f *segmentFile) excessBytes(b plan.Budget) int64 {
	l := f.log
	r := plan.Reservation{Bytes: f.unusedBytes(), Idle: l.isIdle(), Growing: l.space.writer && !f.Sealed}
	excess := max(r.Bytes-b.Keep(r), l.trimmedExcess(f))
	if f.Sealed && r.Bytes > plan.ReservedMin && l.endsEarly(f.Bytes) { // a full one keeps its size, to be recycled
		excess = r.Bytes
	}
	if excess == 0 || l.shard.now < f.linkedUntil || len(l.corruptRangesOf(f)) > 0 {
		return 0
	}
	return excess
}

// excessFiles returns the files that hold more than b allows.
func (s *shard) excessFiles(b plan.Budget) (files []*segmentFile) {
	for l := range s.logs.all {
		for f := range l.reservingFiles {
			if f.excessBytes(b) > 0 && s.mayMaintain(l) {
				files = append(files, f)
			}
		}
	}
	return files
}

// sweepReserved starts giving back what exceeds the budget, at the pace of deletions.
func (s *shard) sweepReserved() {
	if s.countReserved(); s.budget.sweeping {
		return
	}
	b := s.diskBudget()
	b.Short = s.outOfSpace()
	files := s.excessFiles(b)
	if len(files) == 0 {
		return
	}
	s.budget.sweeping = true
	s.startWork(stages.Deletion, "unreserve space", func(j *job) {
		defer func() { s.budget.sweeping = false }()
		for _, f := range files {
			for freed := int64(removeStep); freed == removeStep; {
				freed = s.shrink(j, f, b, removeStep)
				if j.abandoned || !b.Short && freed > 0 && j.pauseRemoval(freed) != nil {
					return
				}
			}
		}
		s.countReserved()
		s.spaceFreed()
	})
}

// recallReserved makes all shards of the file system give back their reserved space, and reports whether another
// attempt to reserve may succeed. Concurrent callers share one recall.
func (s *shard) recallReserved(j *job) bool {
	q := &s.budget
	recalls := q.recalls
	if s.now < q.recallAt || q.recalling.lock(j) != nil {
		return false
	}
	defer q.recalling.unlock(s)
	if q.recalls != recalls {
		return true
	}
	defer func() { q.recalls++ }()
	if s.awaitShards(j, recountReserved) != nil || s.space.known && isClosed(s.space.look(j)) {
		return false
	}
	b := s.diskBudget()
	b.Short = true
	var freed atomic.Int64
	err := s.awaitShards(j, func(j *job) {
		for _, f := range j.shard.excessFiles(b) {
			freed.Add(j.shard.shrink(j, f, b, noLimit))
		}
		recountReserved(j)
	})
	if freed.Load() == 0 {
		q.recallAt = s.now + recallPause
	}
	return err == nil && s.noteFreed(j)
}

// recountReserved is countReserved after the truncation in flight, if there is one.
func recountReserved(j *job) {
	if s := j.shard; !j.abandoned && s.budget.shrinking.lock(j) == nil {
		s.countReserved()
		s.budget.shrinking.unlock(s)
	}
}

// awaitShards runs a job on each working shard of the file system, and waits for them up to recallTimeout.
func (s *shard) awaitShards(j *job, run func(*job)) error {
	pending := 0
	for other := range s.fileSystemShards {
		if other.counters.shardPoisoned.Load() != 0 {
			continue
		}
		pending++
		other.post(func(j *job) error {
			run(j)
			s.post(func(*job) error {
				pending--
				return nil
			})
			return nil
		})
	}
	timeout := sleeper{job: j}
	s.timers.set(&timeout.timer, s.now+recallTimeout, &timeout)
	defer s.timers.clear(&timeout.timer)
	return j.until(func() bool { return pending == 0 || timeout.fired || s.closing })
}

// shrink gives back up to bytesMax of the excess of f, and returns how much. A failure costs only the space.
func (s *shard) shrink(j *job, f *segmentFile, b plan.Budget, bytesMax int64) int64 {
	l := f.log
	if j.abandoned || !s.mayMaintain(l) {
		return 0
	}
	l.hold(holdJob)
	defer l.release(holdJob)
	// Under metaLock the file keeps its name and stays in the log.
	for _, lock := range [...]*jobLock{&l.metaLock, &l.space.resizing, &s.budget.shrinking} {
		if lock.lock(j) != nil {
			return 0
		}
		defer lock.unlock(s)
	}
	if f.gone || f.excessBytes(b) == 0 || !slices.Contains(l.allFiles(), f) {
		return 0
	}
	f.pin() // it stays open, because a concurrent open would restore the old size in f.prepared
	defer f.unpin()
	if s.files.openPinned(j, f) != nil || !s.mayMaintain(l) {
		return 0
	}
	bytes := min(f.excessBytes(b), bytesMax)
	if bytes == 0 {
		return 0
	}
	f.prepared -= bytes // first, so that no batch is accepted into the range
	if f == l.active {
		l.space.step, l.space.lookAt = min(l.space.step, f.unusedBytes()), 0
	}
	err := j.do(&disk.Operation{Kind: disk.Shrink, Path: f.path(), Length: f.prepared})
	if err == nil {
		return bytes
	}
	linked, noDescriptor := errors.Is(err, syscall.EMLINK), isShortage(err) && !isFull(err)
	if linked {
		f.linkedUntil = s.now + plan.IdleAfter
	}
	if linked || noDescriptor { // after other errors the range may be gone
		f.prepared += bytes
	}
	return 0
}
