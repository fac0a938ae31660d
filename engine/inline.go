package engine

import (
	"context"
	"slices"
	"sync"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/readcache"
	"ringlog/internal/base/blocking"
	"ringlog/record"
)

// Waking the shard's thread and being woken by it can take as long as a commit on a fast disk, and much longer than a read
// from memory. With Options.InlineCalls, a sleeping shard therefore lends itself to its callers (visit.go).
// An inline append is two visits, and the shard is free to wake up between them:
//
//	caller's thread   visit: append, build the frame ─▶ blocking write ─▶ visit: complete, respond
//
// A caller runs only the journal's write and fsync. It wakes the shard for jobs, other operations and earlier timers, and
// queues the completion if the shard is awake by then.
//
// Nothing interrupts a system call on a hung disk, not even io_uring_enter (blocked.go). If the caller's context ends, it
// therefore leaves the write behind, with the second visit. The write uses only the shard's memory.

// inlineOperationsMax is a frame's write and its fsync.
const inlineOperationsMax = 2

// shardInline is a shard's state for inline calls.
type shardInline struct {
	appending sync.Mutex      // held during an inline append, even if its caller has left
	runner    blocking.Runner // guarded by appending

	wakeAt     time.Duration // when the lent shard's sleep ends
	overlapped bool          // the latest append found another in progress
}

// lendsToCallers excludes engines in which logs can move.
func (s *shard) lendsToCallers() bool { return s.options.InlineCalls && len(s.engine.shards) == 1 }

// lendToCallers allows visits during a sleep, and returns how long that may be.
func (s *shard) lendToCallers(timeout time.Duration) time.Duration {
	g := &s.hosting
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.mu.returned) > 0 {
		return 0
	}
	g.mu.lent = timeout > 0 && !s.closing && !s.detached
	s.inline.wakeAt = s.now + timeout
	return timeout
}

// endInlineAppends keeps the shard from ending while a caller writes from its memory. REQUIRES: it is not lent again.
func (s *shard) endInlineAppends() {
	s.inline.appending.Lock()
	defer s.inline.appending.Unlock()
	s.inline.runner.Close()
}

// AppendInline is like Append. If the engine has Options.InlineCalls and no other append is in progress, it commits the
// group on the calling thread, which then blocks in system calls and runs the callbacks. The response may still come later.
// The end of the context makes it return, and does not affect the append.
func (e *Engine) AppendInline(ctx context.Context, group *AppendGroup) {
	s := e.shards[0]
	if !s.lendsToCallers() || !s.inline.appending.TryLock() {
		e.Append(group)
		return
	}
	op, taken := s.takeInline(group)
	if !taken {
		e.Append(group)
	}
	for count := 1; op != nil; count++ {
		if !s.runInline(ctx, op) {
			return
		}
		op = s.completeInline(op, count < inlineOperationsMax)
	}
	s.inline.appending.Unlock()
}

// runInline returns false if it has left op to another goroutine, which completes it and unlocks inline.appending.
func (s *shard) runInline(ctx context.Context, op *disk.Operation) bool {
	run := s.journal.runBlocking // set once, before the first frame
	if ctx.Done() == nil {
		run(op)
		return true
	}
	return s.inline.runner.Run(ctx, func() { run(op) }, func() {
		defer s.inline.appending.Unlock()
		s.completeInline(op, false)
	})
}

// takeInline takes the group if the shard is idle, and returns the operation that the caller has to run, if any.
func (s *shard) takeInline(group *AppendGroup) (op *disk.Operation, taken bool) {
	s.hosting.mu.Lock()
	defer s.hosting.mu.Unlock()
	// Concurrent writers gain more from sharing a frame, and earlier messages must come first.
	idle := s.hosting.mu.lent && s.unanswered == 0 && !s.inline.overlapped && s.inbox.empty()
	if !idle || s.journal.runBlocking == nil {
		return nil, false
	}
	group.routeToFirstShard()
	return s.visitInline(func() { s.takeGroup(group) }, true), true
}

// completeInline gives an operation back, and returns the next one if more is set.
func (s *shard) completeInline(op *disk.Operation, more bool) *disk.Operation {
	g := &s.hosting
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.returned = append(g.mu.returned, op)
	if !g.mu.lent {
		s.inbox.interrupt()
		return nil
	}
	return s.visitInline(func() {
		s.takeReturned(s.complete)
		s.report()
	}, more)
}

// visitInline runs step and what follows from it. If mayBlock is set, it can return an operation for the caller to run.
// REQUIRES: hosting.mu is locked, and the shard is lent.
func (s *shard) visitInline(step func(), mayBlock bool) (op *disk.Operation) {
	g := &s.hosting
	own := s.thread
	s.thread, g.visited = nil, true
	s.readClocks()
	s.queue.measure(s)
	step()
	s.settle()
	s.noteProgress()
	s.thread, g.visited = own, false
	if mayBlock && !s.inline.overlapped {
		op = s.takeJournalOperation()
	}
	at, hasTimer := s.timers.next()
	if g.interrupted || len(g.outgoing) > 0 || hasTimer && at < s.inline.wakeAt {
		g.mu.lent = false
		s.inbox.interrupt()
	}
	return op
}

// takeJournalOperation leaves the pieces of a large frame to the disk, which writes them concurrently.
func (s *shard) takeJournalOperation() *disk.Operation {
	g := &s.hosting
	for i, op := range g.outgoing {
		write, isWrite := op.Owner.(*frameWrite)
		if isWrite && len(write.frame.ops) == 1 || op == &s.journal.flush {
			g.outgoing = slices.Delete(g.outgoing, i, i+1)
			return op
		}
	}
	return nil
}

// CachedBatch returns the committed batch that has an offset without waking the shard, and its memory, which the caller
// must release. It returns nil unless the engine has Options.InlineCalls, the shard sleeps and the batch is in memory.
// Read then returns the batch or the error.
func (e *Engine) CachedBatch(l *Log, offset int64) (record.Batch, *buffer.Buffer) {
	s := e.shards[0]
	if !s.lendsToCallers() {
		return nil, nil
	}
	s.hosting.mu.Lock()
	defer s.hosting.mu.Unlock()
	if !s.hosting.mu.lent {
		return nil, nil
	}
	part := ReadPart{Log: l, Offset: offset}
	if readable, _ := part.readable(); !readable {
		return nil, nil
	}
	memory, at := l.locateInMemory(offset)
	if memory != nil {
		memory.Retain()
	} else if memory, at = l.loadFromSpareRAM(offset); memory == nil {
		return nil, nil
	}
	batch := record.Batch(memory.Bytes()[at:])
	if batch.LastOffset() >= part.end() {
		memory.Release()
		return nil, nil
	}
	return batch[:batch.SizeBytes()], memory
}

// loadFromSpareRAM copies the batch that has a readable offset from Options.Cache to the cold cache, where the reads of
// its other records find it. The caller must release the memory. It returns nil for large batches, whose copy would keep
// the shard from waking, and for corrupt ones. REQUIRES: hosting.mu is locked, and the shard is lent.
func (l *Log) loadFromSpareRAM(offset int64) (memory *buffer.Buffer, at int64) {
	s, f := l.shard, l.segmentOf(offset)
	if f.index == nil || l.truncating() {
		return nil, 0
	}
	start, first := f.index.Find(offset)
	end := f.tailStart()
	if next, _, found := f.index.Behind(start); found {
		end = min(end, next)
	}
	bytes := end - start
	if bytes <= 0 || bytes >= copyOffloadBytes || !f.inMemory(start, bytes) {
		return nil, 0
	}
	s.visitInline(func() {
		b := s.reads.tryCold(plan.PowerOfTwo(plan.RoundUp(bytes)))
		if b == nil {
			return
		}
		defer b.Release()
		data, checked := b.Bytes()[:bytes], int64(0)
		switch s.options.Cache.Read(f.cachedFile(), data, start) {
		case readcache.Missed:
			return
		case readcache.Verified:
			checked = bytes
		}
		batches := slot{memory: b, file: f, start: start, offset: first}
		next := batches.verify(data, checked, l.coldEnd())
		if next <= offset {
			return
		}
		s.indexes.touch(f)
		s.reads.cold.cache.add(batches, next, l.cached.version)
		memory, at = b.Retain(), batches.skipTo(0, offset).at
	}, false)
	return memory, at
}

// locateInMemory finds the batch that has a readable offset in the tail or the cold cache, or returns nil.
func (l *Log) locateInMemory(offset int64) (memory *buffer.Buffer, at int64) {
	if offset >= l.tail.startOffset(l) {
		c := l.tail.held()[l.tail.find(offset)]
		return c.buffer, c.positionOf(offset) - c.start
	}
	x := l.shard.reads.cold.cache.find(l, offset)
	if x == nil {
		return nil, 0
	}
	if index := x.file.index; index != nil { // an extent can have thousands of batches
		position, _ := index.Find(offset)
		x.cursor = max(position-x.start, x.at)
	}
	return x.memory, x.seek(offset).at
}
