package engine

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/disk/portable"
	"ringlog/record"
)

// inlineDisk shows a test each operation that a caller has run, before the caller goes on.
type inlineDisk struct {
	*portable.Disk
	durableWrites bool
	ran           atomic.Pointer[func(*disk.Operation)]
	reads         atomic.Int64
	failWait      atomic.Bool
}

func (d *inlineDisk) DurableWrites() bool { return d.durableWrites }

func (d *inlineDisk) Submit(op *disk.Operation) {
	if op.Kind == disk.Read {
		d.reads.Add(1)
	}
	d.Disk.Submit(op)
}

func (d *inlineDisk) Wait(finished []*disk.Operation, timeout time.Duration) ([]*disk.Operation, error) {
	if d.failWait.Load() && d.InFlight() == 0 {
		return finished, syscall.EIO
	}
	if timeout > 100*time.Millisecond {
		timeout = -1 // periodic work must not hide a missing wake-up
	}
	return d.Disk.Wait(finished, timeout)
}

func (d *inlineDisk) Blocking(file disk.File) func(*disk.Operation) {
	run := d.Disk.Blocking(file)
	return func(op *disk.Operation) {
		run(op)
		if ran := d.ran.Load(); ran != nil {
			(*ran)(op)
		}
	}
}

type inlineRig struct {
	*testing.T
	engine *Engine
	shard  *shard
	log    *Log
	disk   *inlineDisk
}

func newInlineRig(t *testing.T, durableWrites bool) *inlineRig {
	t.Parallel()
	base, err := portable.New(t.TempDir(), portable.Options{Workers: 2})
	if err != nil {
		t.Fatal(err)
	}
	d := &inlineDisk{Disk: base.(*portable.Disk), durableWrites: durableWrites}
	options := Options{OpenDisk: func() (disk.Disk, error) { return d, nil }, JournalBytes: 4 << 20, InlineCalls: true,
		Tail: buffer.NewPool("tail", 2<<20), Cold: buffer.NewPool("cold", 2<<20), Logger: slog.New(slog.DiscardHandler)}
	r := &inlineRig{T: t, disk: d}
	r.engine, err = New(options)
	r.must(err)
	t.Cleanup(func() { _ = r.engine.Close(context.Background()) }) // some tests make it fail
	r.shard = r.engine.shards[0]
	r.log, err = r.engine.Create(t.Context(), LogSpec{ID: numbered(0), Label: "log", Replica: new(aloneReplica)})
	r.must(err)
	r.must(r.engine.Lead(t.Context(), numbered(0), 1))
	return r
}

func (r *inlineRig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// whenLent runs f as a visitor, once the shard sleeps with nothing to do.
func (r *inlineRig) whenLent(f func(*shard)) {
	ticker, deadline := time.NewTicker(time.Millisecond), time.Now().Add(time.Minute)
	defer ticker.Stop()
	for s := r.shard; time.Now().Before(deadline); <-ticker.C {
		s.hosting.mu.Lock()
		idle := s.hosting.mu.lent && s.inbox.empty() && s.device.flying == s.hosting.foreign
		if idle {
			f(s)
		}
		s.hosting.mu.Unlock()
		if idle {
			return
		}
	}
	r.Fatal("the shard never became idle")
}

func (r *inlineRig) newAppend() *waiter {
	w := &waiter{answered: make(chan struct{}, 1)}
	w.Appends, w.Owner = []Append{{Log: r.log, Batch: batchOf(1, 1, 100, 1)}}, w
	return w
}

// await returns the result of an append.
func (w *waiter) await() Append {
	<-w.answered
	return w.Appends[0]
}

// appendUntil repeats an inline append until ran accepts one of its operations, since the shard may happen to be awake.
// It returns that append, which may have no response yet.
func (r *inlineRig) appendUntil(ran func(*waiter, *disk.Operation) bool) *waiter {
	r.Helper()
	defer r.disk.ran.Store(nil)
	for range 100 {
		w, accepted := r.newAppend(), false
		r.whenLent(func(*shard) {})
		r.disk.ran.Store(new(func(op *disk.Operation) { accepted = ran(w, op) }))
		if r.engine.AppendInline(r.Context(), &w.AppendGroup); accepted {
			return w
		}
		r.must(w.await().Err)
	}
	r.Fatal("the caller never ran the operation")
	return nil
}

func isCommit(op *disk.Operation) bool { return op.Kind == disk.Flush || op.Flags&disk.Durable != 0 }

func TestInlineAppendReportsItsCommit(t *testing.T) {
	for name, durableWrites := range map[string]bool{"durable write": true, "write and fsync": false} {
		t.Run(name, func(t *testing.T) {
			r := newInlineRig(t, durableWrites)
			w := r.appendUntil(func(w *waiter, op *disk.Operation) bool {
				if len(w.answered) > 0 {
					t.Errorf("acknowledged before the %s had returned", op.Kind)
				}
				return isCommit(op)
			})
			if a := w.await(); a.Err != nil || r.log.Frontiers().Durable != a.BaseOffset+1 {
				t.Fatalf("offset %d: %v, with %+v", a.BaseOffset, a.Err, r.log.Frontiers())
			}
			w = r.appendUntil(func(_ *waiter, op *disk.Operation) bool {
				if isCommit(op) {
					op.Fail("journal", syscall.EIO)
				}
				return isCommit(op)
			})
			if err := w.await().Err; !errors.Is(err, syscall.EIO) || r.log.Failure() == nil {
				t.Fatalf("a failed commit returned %v, and the log's failure is %v", err, r.log.Failure())
			}
		})
	}
}

// closedOnExpiry is the target of a timer.
type closedOnExpiry chan struct{}

func (c closedOnExpiry) expire(*shard) { close(c) }

func TestTimerOfAVisitWakesTheShard(t *testing.T) {
	r, expired := newInlineRig(t, true), make(closedOnExpiry)
	r.whenLent(func(s *shard) {
		s.visitInline(func() { s.timers.set(new(timer), s.now+time.Millisecond, expired) }, false)
	})
	select {
	case <-expired:
	case <-time.After(time.Minute):
		t.Fatal("the shard sleeps past the timer")
	}
}

func TestShardWorksDuringAnInlineWrite(t *testing.T) {
	r := newInlineRig(t, true)
	second := r.newAppend()
	first := r.appendUntil(func(*waiter, *disk.Operation) bool {
		r.engine.AppendInline(r.Context(), &second.AppendGroup)
		r.whenLent(func(s *shard) {
			if second.consumed.Load() != 1 || len(second.answered) > 0 || !s.inline.overlapped {
				t.Error("the second append must be taken, and wait for the first")
			}
		})
		return true
	})
	if a, b := first.await(), second.await(); a.Err != nil || b.Err != nil || b.BaseOffset != a.BaseOffset+1 {
		t.Fatalf("offsets %d (%v) and %d (%v)", a.BaseOffset, a.Err, b.BaseOffset, b.Err)
	}
	r.whenLent(func(*shard) {})
	third := r.newAppend()
	if _, taken := r.shard.takeInline(&third.AppendGroup); taken {
		t.Fatal("an append ran inline right after concurrent ones")
	}
	r.must(r.appendUntil(func(*waiter, *disk.Operation) bool { return true }).await().Err)
}

func TestInlineAppendFollowsQueuedOnes(t *testing.T) {
	r := newInlineRig(t, true)
	first, second := r.newAppend(), r.newAppend()
	first.routeToFirstShard()
	r.whenLent(func(s *shard) { // as if the shard were slow to wake up
		s.inbox.mu.Lock()
		defer s.inbox.mu.Unlock()
		s.inbox.mu.messages = append(s.inbox.mu.messages, message{group: &first.AppendGroup})
	})
	r.engine.AppendInline(r.Context(), &second.AppendGroup)
	r.shard.inbox.interrupt()
	if a, b := first.await(), second.await(); a.BaseOffset != 0 || b.BaseOffset != 1 {
		t.Fatalf("offsets %d (%v) and %d (%v)", a.BaseOffset, a.Err, b.BaseOffset, b.Err)
	}
}

func TestInlineAppendOutlivesItsContext(t *testing.T) {
	for name, durableWrites := range map[string]bool{"durable write": true, "write and fsync": false} {
		t.Run(name, func(t *testing.T) {
			r := newInlineRig(t, durableWrites)
			ctx, cancel := context.WithCancel(t.Context())
			resume := make(chan struct{})
			r.disk.ran.Store(new(func(*disk.Operation) {
				cancel()
				<-resume
			}))
			var w *waiter
			for tries := 0; ctx.Err() == nil; tries++ { // the shard may happen to be awake
				if tries == 100 {
					t.Fatal("the caller never ran an operation")
				}
				w = r.newAppend()
				r.whenLent(func(*shard) {})
				if r.engine.AppendInline(ctx, &w.AppendGroup); ctx.Err() == nil {
					r.must(w.await().Err)
				}
			}
			go r.engine.Close(context.Background())
			select {
			case <-r.shard.ended:
				t.Error("the shard ended during the write")
			case <-time.After(50 * time.Millisecond):
			}
			close(resume)
			r.must(w.await().Err)
			<-r.shard.ended
			r.shard.endInlineAppends()
		})
	}
}

func TestShardEndsAfterAnInlineWrite(t *testing.T) {
	for name, end := range map[string]func(*inlineRig){
		"close":          func(r *inlineRig) { go r.engine.Close(context.Background()) },
		"broken backend": func(r *inlineRig) { r.disk.failWait.Store(true); r.shard.inbox.interrupt() },
	} {
		t.Run(name, func(t *testing.T) {
			r := newInlineRig(t, true)
			w := r.appendUntil(func(*waiter, *disk.Operation) bool {
				end(r)
				select {
				case <-r.shard.ended:
					t.Error("the shard ended during the write")
				case <-time.After(50 * time.Millisecond):
				}
				return true
			})
			<-r.shard.ended
			if err := w.await().Err; err != nil && !r.disk.failWait.Load() {
				t.Errorf("the append returned %v", err)
			}
		})
	}
}

// The appends roll segments, wrap the journal and overflow the tail, all of which need the shard's own thread.
func TestInlineCallsBesideBackgroundWork(t *testing.T) {
	r := newInlineRig(t, true)
	r.must(r.engine.Configure(t.Context(), numbered(0), LogConfig{SegmentBytes: 1 << 20, RetentionMillis: -1, RetentionBytes: -1}))
	const appends = 600
	batchAt := func(offset int64) record.Batch { return batchOf(uint64(offset), 1, 1000+int(offset%40/39)*300_000, 1) }
	cached := func(offset int64) (found bool) {
		batch, memory := r.engine.CachedBatch(r.log, offset)
		if memory == nil {
			return false
		}
		defer memory.Release()
		if batch.BaseOffset() != offset || !bytes.Equal(batch.Payload(), batchAt(offset).Payload()) {
			t.Fatalf("offset %d has the wrong batch", offset)
		}
		return true
	}
	for offset := range int64(appends) {
		w := r.newAppend()
		w.Appends[0].Batch = batchAt(offset)
		r.engine.AppendInline(r.Context(), &w.AppendGroup)
		r.must(w.await().Err)
		cached(offset)
	}
	r.whenLent(func(*shard) {})
	if cached(20) || cached(appends) || cached(-1) {
		t.Fatal("a batch that is not in memory was returned")
	}
	read := func(offset int64) (deviceReads int64) {
		before, done := r.disk.reads.Load(), make(chan struct{})
		read := &Read{Parts: []ReadPart{{Log: r.log, Offset: offset, BytesMax: 1}}, BytesMax: 1, Done: func(*Read) { close(done) }}
		r.engine.Read(read)
		<-done
		r.must(read.Parts[0].Err)
		read.Release()
		return r.disk.reads.Load() - before
	}
	read(60) // loads the segment's index
	if reads := read(22); reads != 1 {
		t.Errorf("a cold batch took %d device reads", reads)
	}
	for _, offset := range []int64{appends - 1, 22, 23, 21} { // the read began at the index entry before its batch
		for tries := 0; !cached(offset); tries++ {
			if r.whenLent(func(*shard) {}); tries == 100 {
				t.Fatalf("offset %d is not cached", offset)
			}
		}
	}
}
