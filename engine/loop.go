package engine

import (
	"cmp"
	"context"
	"runtime"
	"sync"
	"time"

	"ringlog/engine/disk"
	"ringlog/internal/base/logqueue"
	"ringlog/internal/base/pauses"
	"ringlog/internal/base/stages"
)

// yieldInterval is how often a busy shard passes through the Go scheduler. After 10 ms without that, the runtime's
// monitor thread takes the shard's P away in every system call that it sees, and so keeps waking every 20 µs.
// A locked thread needs two handoffs to yield, which is a tenth of the CPU time under light load, so the interval is close to that limit.
const yieldInterval = 8 * time.Millisecond

// New opens the disks and drives each shard with a goroutine. Unless the disk is a disk.Parker and the shard is not pinned,
// that goroutine is locked to its thread, because a ring belongs to one thread.
// Logs are opened one by one with Open and Create.
func New(options Options) (*Engine, error) {
	e, err := newEngine(options)
	if err != nil {
		return nil, err
	}
	shards, errs := e.shards, make([]error, len(e.shards))
	pinErrs := make([]error, len(shards))
	var opened, started sync.WaitGroup
	opened.Add(len(shards))
	started.Add(len(shards))
	decided := make(chan struct{})
	for i, s := range shards {
		s.spawn(func() {
			// The thread returns to the program, because a child process with Pdeathsig would end with it.
			// Only a broken ring keeps its own lock, so that its pending work ends with the thread.
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			errs[i] = s.openAtStartup()
			pinErrs[i] = s.pin()
			opened.Done()
			<-decided
			runs := err == nil && s.volume.shards != nil
			if !runs && errs[i] == nil {
				_ = s.disk.Close() // another one's error is the one that tells
			}
			if started.Done(); runs {
				e.loop(s)
			}
		})
	}
	opened.Wait()
	if err = cmp.Or(e.dropUnopened(errs), cmp.Or(pinErrs...)); err == nil {
		e.notified()
		if options.Monotonic == nil { // another clock may jump on purpose
			e.pauses = pauses.Watch(e.options.Monotonic, e.done)
		}
	}
	close(decided)
	started.Wait()
	if err != nil {
		return nil, err
	}
	if err := e.begin(context.Background()); err != nil {
		_ = e.Close(context.Background()) // the first error is the one that tells
		return nil, err
	}
	if e.options.DiskTimeout > 0 {
		go e.watchStalls()
	}
	e.startBalancers()
	return e, nil
}

// loop does turns until the shard is over.
func (e *Engine) loop(s *shard) {
	defer logqueue.FlushOnPanic()
	// A ring locks its thread once more at its first Wait, and a coroutine cannot be
	// resumed under another count of locks than it was made under: that Wait
	// comes before the first job.
	if finished, err := s.disk.Wait(nil, 0); err != nil || len(finished) > 0 {
		e.options.Logger.Error("engine stopping: cannot use the disk", "shard", s.number, "error", err)
		e.finish(s, err)
		return
	}
	if _, parks := s.disk.(disk.Parker); parks {
		runtime.UnlockOSThread()
		defer runtime.LockOSThread() // the caller unlocks, and a pinned shard must keep its other lock
		s.thread = stages.NewRoamingThread(s.options.Directory, s.options.Monotonic(), stages.CurrentUsage)
	} else {
		usage, release := stages.OpenUsage()
		defer release()
		s.meter.ownThread = true
		s.thread = stages.NewThread(s.options.Directory, s.options.Monotonic(), usage)
	}
	defer s.endInlineAppends()
	for yieldedAt := s.now; ; {
		var err error
		if s.now-yieldedAt < yieldInterval {
			err = s.turn(-1)
		} else {
			err = s.turn(0) // submit first, so that the device works meanwhile
			s.thread.Sleep(s.options.Monotonic(), false)
			runtime.Gosched()
			s.thread.Yielded(s.options.Monotonic())
			yieldedAt = s.now
		}
		if err != nil {
			s.endInlineAppends()
			e.options.Logger.Error("engine stopping: disk backend failed", "shard", s.number, "error", err)
		} else if !s.closed && s.halted.Load() {
			s.abort()
		}
		if err != nil || s.closed {
			e.finish(s, err)
			return
		}
	}
}

// abort ends the shard after Halt, or because the engine has lost the disk of another one. What is in
// flight comes back first: its memory is somebody else's after that.
func (s *shard) abort() {
	s.endInlineAppends()
	for s.disk.InFlight() > 0 {
		var err error
		s.finished, err = s.disk.Wait(s.finished[:0], -1)
		for _, op := range s.finished {
			s.complete(op)
		}
		if err != nil { // the disk may still use the memory
			s.closeDisk()
			return
		}
	}
	s.stage.file.unmap(s.disk)
	s.closeDisk()
	s.releaseWrites()
}

// releaseWrites frees the memory of the writes that an ended shard has left. REQUIRES: the disk no longer uses it.
func (s *shard) releaseWrites() {
	for l := range s.logs.all {
		for w := l.writes.first; w != nil; w = w.next {
			s.commit.releaseMemory(w)
		}
	}
	s.dropLists()
}
