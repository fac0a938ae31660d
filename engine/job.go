package engine

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"sync/atomic"

	"ringlog/engine/disk"
	"ringlog/engine/scheduler"
	"ringlog/engine/segment"
	"ringlog/internal/base/stages"
)

// job is work of several steps, written as straight-line code: open, roll,
// truncate, read from disk. It runs as a coroutine on the shard's thread and
// gives the thread back whenever it waits for the disk, so it needs no lock
// against the rest of the shard, only a view (view.go) of the log that it waits
// for. (Measured: iter.Pull switches in 60 ns and works on a locked thread; a
// goroutine with channels costs two thread switches and is not replayable.)
type job struct {
	shard     *shard
	name      string
	work      stages.Work     // what its operations count as; set before the first
	class     scheduler.Class // of its next transfers
	urgent    func() bool     // if set and true, its waiting transfers become foreground work
	run       func(j *job)
	condition func() bool             // set during until
	next      func() (struct{}, bool) // nil before the first step
	stop      func()
	yield     func(struct{}) bool
	pending   int  // operations in flight
	ready     bool // in the shard's queue of jobs to resume
	abandoned bool
	ended     bool
	waiting   *jobLock  // the lock it queues for
	views     []jobView // see within

	one      disk.Operation // for the steps that need a single one
	transfer transfer       // of readPieces and writePieces
}

// start runs f as a job, up to its first wait.
func (s *shard) start(name string, f func(j *job)) *job {
	j := &job{shard: s, name: name, run: f}
	s.jobs = append(s.jobs, j)
	s.wakeJob(j)
	return j
}

// startWork is start for background work that can delay appends.
func (s *shard) startWork(work stages.Work, name string, f func(j *job)) *job {
	j := s.start(name, f)
	j.countAs(work)
	return j
}

// countAs sets the kind of the job's work, and with it the priority of its transfers.
func (j *job) countAs(work stages.Work) {
	j.work, j.class = work, scheduler.Foreground
	switch work {
	case stages.Compaction, stages.Deletion, stages.DiskMove, stages.Scrub:
		j.class = scheduler.Background
	}
}

// wakeJob queues j to be resumed. Jobs are never resumed from inside other
// code: what a job does must not surprise whoever woke it.
func (s *shard) wakeJob(j *job) {
	if !j.ready {
		j.ready = true
		s.jobsReady++
		s.readyJobs = append(s.readyJobs, j)
	}
}

// runJobs resumes every job that is ready, in the order in which they became so.
func (s *shard) runJobs() {
	for i := 0; i < len(s.readyJobs); i++ {
		j := s.readyJobs[i]
		j.ready = false
		s.jobsReady--
		if j.next == nil { // a coroutine is tied to the thread that creates it, and start may run on a caller's
			j.next, j.stop = iter.Pull(func(yield func(struct{}) bool) {
				j.yield = yield
				j.run(j)
			})
		}
		if !s.resume(j) {
			s.forgetJob(j)
		}
	}
	clear(s.readyJobs)
	s.readyJobs = s.readyJobs[:0]
}

// resume runs j until its next wait, and reports whether it goes on after that.
func (s *shard) resume(j *job) (running bool) {
	if s.meter.enabled && j.class == scheduler.Background {
		defer s.meter.exclude(s, s.options.Monotonic())
	}
	_, running = j.next()
	return running
}

// forgetJob drops ended jobs once they are half of the list: thousands of logs can have a job each.
func (s *shard) forgetJob(j *job) {
	j.ended = true
	j.dropMemory()
	if s.jobsEnded++; 2*s.jobsEnded >= len(s.jobs) {
		s.jobs, s.jobsEnded = slices.DeleteFunc(s.jobs, func(j *job) bool { return j.ended }), 0
	}
}

// dropMemory lets the collector have what an ended job has worked with. The job itself can stay reachable for long,
// from the unused part of any queue in which it has waited, and each log has such queues.
func (j *job) dropMemory() {
	if j.abandoned { // its operations may be in flight
		return
	}
	j.run, j.urgent, j.views, j.one = nil, nil, nil, disk.Operation{}
	clear(j.transfer.pieces[:cap(j.transfer.pieces)])
}

// abandonJobs ends every job where it stands: each wait returns ErrClosed.
func (s *shard) abandonJobs() {
	for len(s.jobs) > 0 {
		j := s.jobs[0]
		s.jobs = s.jobs[1:]
		if j.abandoned = true; j.stop != nil {
			j.stop()
		}
	}
	s.readyJobs, s.jobsReady = s.readyJobs[:0], 0
}

// park waits until somebody calls wakeJob. It may return early; callers loop. The error may be errOvertaken (view.go).
func (j *job) park() error {
	if err := j.suspend(); err != nil {
		return err
	}
	return j.overtaken()
}

// suspend is park for a wait that must reach its end even if the job is overtaken, such as one for an operation in flight.
func (j *job) suspend() error {
	if j.abandoned || !j.yield(struct{}{}) {
		j.abandoned = true
		return ErrClosed
	}
	return nil
}

// until waits until condition holds. It is looked at whenever the shard has
// come to rest, so it must not depend on the clock. A host calls it too, outside the job.
func (j *job) until(condition func() bool) error {
	j.condition = condition
	defer func() { j.condition = nil }()
	for !condition() {
		j.shard.watchers = append(j.shard.watchers, j)
		if err := j.park(); err != nil {
			return err
		}
	}
	return j.overtaken()
}

// parallel runs f for each number below count, by several jobs at a time, and
// waits for all.
func (j *job) parallel(count, workers int, f func(j *job, i int)) error {
	next, running := 0, min(workers, count)
	for range running {
		j.shard.start(j.name, func(worker *job) {
			for next < count && !worker.abandoned {
				i := next
				next++
				f(worker, i)
			}
			running--
		}).countAs(j.work)
	}
	return j.until(func() bool { return running == 0 })
}

// submit starts op; it ends before join returns.
func (j *job) submit(op *disk.Operation) {
	if j.abandoned { // only its deferred steps still run
		op.Err = ErrClosed
		return
	}
	op.Owner = j
	j.pending++
	j.shard.submit(op)
}

// join waits for all that was submitted. The error is of the wait only.
func (j *job) join() error {
	for j.pending > 0 {
		if err := j.suspend(); err != nil {
			return err
		}
	}
	return nil
}

// do carries out op and returns its error, or errOvertaken (view.go).
func (j *job) do(op *disk.Operation) error {
	if len(j.views) == 0 || op.Kind == disk.Close || op.Kind == disk.Unlink {
		return j.complete(op)
	}
	if err := j.overtaken(); err != nil {
		return err
	}
	if op.Kind == disk.Rename {
		l := j.views[0].log
		l.hold(holdRename)
		defer l.release(holdRename)
	}
	err := j.complete(op)
	if j.abandoned || op.Kind == disk.Open && err == nil {
		return err
	}
	return cmp.Or(j.overtaken(), err)
}

// complete submits op and waits for it.
func (j *job) complete(op *disk.Operation) error {
	j.submit(op)
	if err := j.join(); err != nil {
		return err
	}
	return op.Err
}

// simple carries out an operation that needs nothing but these.
func (j *job) simple(kind disk.Kind, path string) error {
	j.one = disk.Operation{Kind: kind, Path: path}
	return j.do(&j.one)
}

func (j *job) rename(from, to string) error {
	j.one = disk.Operation{Kind: disk.Rename, Path: from, NewPath: to}
	return j.do(&j.one)
}

func (j *job) exchange(one, two string) error {
	j.one = disk.Operation{Kind: disk.Exchange, Path: one, NewPath: two}
	return j.do(&j.one)
}

func (j *job) open(path string, flags disk.Flags) (disk.File, int64, error) {
	j.one = disk.Operation{Kind: disk.Open, Path: path, Flags: flags}
	err := j.do(&j.one)
	return j.one.File, j.one.Length, err
}

func (j *job) close(file disk.File) error {
	j.one = disk.Operation{Kind: disk.Close, File: file}
	return j.do(&j.one)
}

func (j *job) flush(file disk.File) error {
	j.one = disk.Operation{Kind: disk.Flush, File: file}
	return j.do(&j.one)
}

// syncPath opens a file for one operation, which is Flush or SyncFilesystem.
func (j *job) syncPath(kind disk.Kind, path string, flags disk.Flags) error {
	file, _, err := j.open(path, flags)
	if err != nil {
		return err
	}
	j.one = disk.Operation{Kind: kind, File: file}
	err = j.do(&j.one)
	if closeErr := j.close(file); err == nil {
		err = closeErr
	}
	return err
}

func (j *job) zero(file disk.File, from, to int64) error {
	if from >= to {
		return nil
	}
	j.one = disk.Operation{Kind: disk.ZeroRange, File: file, Offset: from, Length: to - from}
	return j.do(&j.one)
}

// writeAll writes data, an aligned whole number of blocks, and resubmits what a
// short write left.
func (j *job) writeAll(file disk.File, data []byte, offset int64) error {
	return j.writeCounted(file, data, offset, &j.shard.counters.otherBytes)
}

// writeCounted is writeAll with the counter of what is written.
func (j *job) writeCounted(file disk.File, data []byte, offset int64, bytes *atomic.Int64) error {
	bytes.Add(int64(len(data)))
	return j.writeRest(file, data, offset)
}

// writeRest writes bytes that have been counted.
func (j *job) writeRest(file disk.File, data []byte, offset int64) error {
	for idle := 0; len(data) > 0; {
		j.one = disk.Operation{Kind: disk.Write, File: file, Buffer: data, Offset: offset}
		if err := j.do(&j.one); err != nil {
			return err
		}
		n := j.one.Done &^ (disk.BlockBytes - 1)
		if n == 0 {
			if idle++; idle > shortWritesMax {
				return fmt.Errorf("engine: write at %d: %w", offset, io.ErrShortWrite)
			}
			continue
		}
		idle = 0
		data, offset = data[n:], offset+int64(n)
	}
	return nil
}

// readAll fills data from offset and returns how much there was: less than
// len(data) only at the file's end.
func (j *job) readAll(file disk.File, data []byte, offset int64) (int, error) {
	checkRead(j, file)
	total, idle := 0, 0
	for total < len(data) {
		j.one = disk.Operation{Kind: disk.Read, File: file, Buffer: data[total:], Offset: offset + int64(total)}
		if err := j.do(&j.one); err != nil {
			return total, err
		}
		if j.one.Done == 0 {
			return total, nil
		}
		whole := j.one.Done &^ (disk.BlockBytes - 1)
		if idle++; whole == 0 && idle > shortReadsMax {
			// The end of a file whose size is no multiple of a block: not one of ours.
			return total + j.one.Done, nil
		}
		if whole > 0 {
			idle = 0
		}
		total += whole
	}
	return total, nil
}

// readFile returns the content of a small stored file.
func (j *job) readFile(path string, bytesMax int64) ([]byte, error) {
	return j.readAdmitted(path, bytesMax, func(int64) error { return nil })
}

// readAdmitted is readFile, but calls admit before it takes memory for the content.
func (j *job) readAdmitted(path string, bytesMax int64, admit func(size int64) error) ([]byte, error) {
	file, size, err := j.open(path, disk.ReadOnly)
	if err != nil {
		return nil, err
	}
	var data []byte
	var n int
	if size > bytesMax {
		err = fmt.Errorf("%w: %s has %d bytes, at most %d are expected", ErrCorrupt, path, size, bytesMax)
	} else if err = admit(size); err == nil {
		data = disk.AlignedBytes(int(roundUp(size)))
		n, err = j.readAll(file, data, 0)
	}
	if closeErr := j.close(file); err == nil {
		err = closeErr
	}
	if err != nil {
		return nil, err
	}
	return data[:n], nil
}

// replaceFile puts content in the place of path so that a crash leaves the old
// or the new whole: temporary file, flush, rename, and the directory's sync,
// which is the caller's when sync is false.
func (j *job) replaceFile(directory, name, temporary string, content []byte, sync bool) error {
	return j.replace(directory, name, temporary, content, !j.shard.faults.skipFileFlush.on(), sync)
}

// replaceSideFile is replaceFile for what is rebuilt when it lies (rule 12). While the
// shard closes nothing of it is flushed: one flush of everything follows.
func (j *job) replaceSideFile(directory, name string, content []byte) error {
	return j.replace(directory, name, name+segment.NewSuffix, content, !j.shard.flushesLater && !j.shard.faults.skipFileFlush.on(), false)
}

func (j *job) replace(directory, name, temporary string, content []byte, flush, sync bool) error {
	data := j.shard.scratch.take(len(content))
	copy(data, content)
	file, _, err := j.open(directory+"/"+temporary, disk.Create|disk.Truncate)
	if err != nil {
		return err
	}
	err = j.writeAll(file, data, 0)
	if err == nil && flush {
		err = j.flush(file)
	}
	if closeErr := j.close(file); err == nil {
		err = closeErr
	}
	if err == nil {
		err = j.rename(directory+"/"+temporary, directory+"/"+name)
	}
	if err == nil && sync {
		err = j.simple(disk.SyncDirectory, directory)
	}
	if err == nil { // else the write may still be under way
		j.shard.scratch.give(data)
	}
	return err
}

// jobLock lets one job at a time change a log's files and manifest, first come first served.
type jobLock struct {
	held  bool
	queue []*job
}

// lock takes the lock, unless it returns an error.
func (k *jobLock) lock(j *job) error {
	if err := k.await(j); err != nil {
		return err
	}
	err := j.overtaken()
	if err != nil {
		k.unlock(j.shard)
	}
	return err
}

func (k *jobLock) await(j *job) error {
	if !k.held {
		k.held = true
		return nil
	}
	k.queue = append(k.queue, j)
	j.waiting = k
	for j.waiting == k {
		if err := j.suspend(); err != nil {
			return err
		}
	}
	return nil
}

// unlock hands the lock to the job that waited longest.
func (k *jobLock) unlock(s *shard) {
	for len(k.queue) > 0 {
		j := k.queue[0]
		k.queue = k.queue[1:]
		if j.abandoned {
			continue
		}
		j.waiting = nil
		s.wakeJob(j)
		return
	}
	k.held = false
}

// jobSlots lets a limited number of jobs do something at a time, first come first served.
type jobSlots struct {
	used    int
	waiters jobLock // only its queue is used
}

func (k *jobSlots) acquire(j *job, limit int) error {
	if k.used < limit {
		k.used++
		return nil
	}
	k.waiters.held = true
	if err := k.waiters.await(j); err != nil {
		return err
	}
	err := j.overtaken()
	if err != nil {
		k.release(j.shard)
	}
	return err
}

// release hands the slot to the job that waited longest.
func (k *jobSlots) release(s *shard) {
	k.waiters.held = true
	if k.waiters.unlock(s); !k.waiters.held {
		k.used--
	}
}

// isClosed says whether err means that the shard ended under a job, rather
// than that the disk failed.
func isClosed(err error) bool {
	return errors.Is(err, ErrClosed) || errors.Is(err, disk.ErrClosed)
}
