package engine

import (
	"errors"
	"fmt"
	"math"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/internal/rule"
	"ringlog/engine/plan"
)

// frameScene has a durable log and a relaxed one on a disk with durable writes.
type frameScene struct {
	*rig
	disk             *crash.Disk
	durable, relaxed *Log
	sent             []*produced // to the durable log, after its first batch
}

func newFrameScene(t *testing.T, journalBytes int64) *frameScene {
	s := &frameScene{rig: newRig(t)}
	w := s.watch()
	s.disk, s.opened = w.Disk.(*crash.Disk), func() (disk.Disk, error) { return durableWatched{w}, nil }
	s.tune = func(o *Options) { o.JournalBytes = journalBytes }
	s.start()
	logs := s.openLogs(2)
	s.appendTo(1, 100, logs...)
	if err := s.step.Configure(t.Context(), logs[1].id, relaxedConfig); err != nil {
		t.Fatal(err)
	}
	s.durable, s.relaxed = logs[0], logs[1]
	return s
}

// turns runs the engine while an operation may hang.
func (r *rig) turns() {
	for range 100 {
		if err := r.step.Turn(); err != nil {
			r.Fatal(err)
		}
	}
}

// send appends a batch in a frame of its own.
func (s *frameScene) send(l *Log) {
	s.log = l
	if p := s.submit(batchOf(1, 1, 2000, 1)); l == s.durable {
		s.sent = append(s.sent, p)
	}
	s.turns()
}

func (s *frameScene) acknowledged() (count int) {
	for _, p := range s.sent {
		if p.answered > 0 && p.Appends[0].Err == nil {
			count++
		}
	}
	return count
}

// cutPower tears and drops what is not durable, in several ways, and returns the first loss.
func (s *frameScene) cutPower() error {
	want := 1 + s.acknowledged()
	var images []*crash.Disk
	for seed := range uint64(12) {
		images = append(images, s.disk.Crash(seed))
	}
	for _, image := range images {
		s.startAfter(image)
		for _, l := range []*Log{s.relaxed, s.durable} {
			s.id = l.id
			if s.open(); s.log.failed != nil {
				return s.log.failed
			}
		}
		if got := len(s.readAll(0)); got < want {
			return fmt.Errorf("%d of %d acknowledged batches", got, want)
		}
	}
	return nil
}

// predecessorCase sends frames while an operation on an earlier frame hangs.
type predecessorCase struct {
	hangs   disk.Kind
	relaxed []bool    // of each frame
	broken  rule.Rule // loses an acknowledged batch in this case
}

var predecessorCases = map[string]predecessorCase{
	"durable frame in flight":   {disk.Write, []bool{false, false, false}, rule.AcknowledgeOutOfOrder},
	"relaxed frame in flight":   {disk.Write, []bool{true, false, false}, rule.AcknowledgeOutOfOrder},
	"relaxed frame in between":  {disk.Write, []bool{false, true, false}, rule.AcknowledgeOutOfOrder},
	"relaxed frame not fsynced": {disk.Flush, []bool{true, false, false}, rule.DurableCoversEarlier},
}

func (c predecessorCase) play(t *testing.T, broken faults) *frameScene {
	s := newFrameScene(t, storyRing)
	s.durable.shard.faults = broken
	s.disk.AddFault(crash.Fault{Kind: c.hangs, Nth: 1, Effect: crash.Hang})
	for _, relaxed := range c.relaxed {
		s.send(map[bool]*Log{false: s.durable, true: s.relaxed}[relaxed])
	}
	return s
}

func TestFrameWaitsForItsPredecessors(t *testing.T) {
	for name, c := range predecessorCases {
		t.Run(name, func(t *testing.T) {
			s := c.play(t, faults{})
			if q := &s.durable.shard.journal; !q.last.durable || q.last.sequence != q.flushedTo+3 || s.acknowledged() > 0 {
				t.Fatalf("frame %d is durable: %t; flushed to %d; %d acknowledged", q.last.sequence, q.last.durable, q.flushedTo, s.acknowledged())
			}
			if err := s.cutPower(); err != nil {
				t.Errorf("while the operation hangs: %v", err)
			}

			s = c.play(t, faults{})
			s.disk.ClearFaults()
			s.settle()
			if count, err := s.acknowledged(), s.cutPower(); count != len(s.sent) || err != nil {
				t.Errorf("after it completes: %d acknowledged, %v", count, err)
			}
		})
	}
}

func TestFailedFrameFailsItsDurableSuccessors(t *testing.T) {
	s := newFrameScene(t, storyRing)
	s.disk.AddFault(crash.Fault{Kind: disk.Write, Nth: 1, Effect: crash.Hang})
	for _, l := range []*Log{s.durable, s.relaxed, s.durable} {
		s.send(l)
	}
	q := &s.durable.shard.journal
	flushed := q.flushedTo
	q.first.err = syscall.EIO // the disk cannot both delay and fail a write
	s.disk.ClearFaults()
	s.settle()
	if err := s.sent[1].Appends[0].Err; !errors.Is(err, ErrPoisoned) || q.flushedTo != flushed {
		t.Errorf("the last append: %v; flushed to %d, was %d", err, q.flushedTo, flushed)
	}
	if err := s.cutPower(); err != nil {
		t.Error(err)
	}
}

func TestRingDoesNotLapAFrameInFlight(t *testing.T) {
	s := newFrameScene(t, plan.JournalBytesMin)
	s.disk.AddFault(crash.Fault{Kind: disk.Write, Nth: 1, Effect: crash.Hang})
	for range 2 * plan.JournalBytesMin / plan.BlockBytes {
		s.send(s.durable)
		s.now += time.Millisecond
	}
	if q := &s.durable.shard.journal; q.from <= q.first.position || int64(q.head-q.first.position) > q.size {
		t.Errorf("the frame is at %d, and the ring of %d bytes is used from %d to %d", q.first.position, q.size, q.from, q.head)
	}
}

func TestFlushMillisCountsFromStaging(t *testing.T) {
	r, _ := stagingRig(t, LogConfig{FlushMessages: math.MaxInt64, FlushMillis: 1000})
	r.fill(1, 100)
	stagedAt := r.now
	r.log.shard.now += 950 * time.Millisecond // as after a wait in the queue
	if by := r.log.flushBy(); by > stagedAt+time.Second {
		t.Errorf("staged at %v, fsync by %v", stagedAt, by)
	}
}
