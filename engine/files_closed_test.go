package engine

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/plan"
)

func (c *crowd) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// closeFiles closes every file that may be closed.
func (c *crowd) closeFiles() {
	s := c.step.shards[0]
	s.start("close files", func(j *job) { _ = s.files.reduceBelow(j, 1) })
	c.settle()
}

// prepareNext gives each log space for its next segment. Another 20 KiB make it roll.
func (c *crowd) prepareNext(logs ...*Log) {
	for _, l := range logs {
		c.check(c.step.Configure(context.Background(), l.id, LogConfig{SegmentBytes: 64 << 10}))
		c.submitTo(l, 60<<10)
		if l.coming == nil {
			c.Fatal("no next segment is prepared")
		}
	}
}

// submitTo appends without checking the limit, which the creation of a file may exceed.
func (c *crowd) submitTo(l *Log, size int) {
	c.log = l
	c.produce(batchOf(1, 1, size, c.millis))
	c.acked[l.id]++
}

func TestIdleNextSegmentsAreClosed(t *testing.T) {
	c := newCrowd(t, 1)
	logs := c.all[:2*c.limit]
	c.prepareNext(logs...)
	c.mustAppend(100)
	rounds := &c.step.shards[0].counters.flushes
	if before := rounds.Load(); !c.trim() || rounds.Load()-before > int64(len(c.all)/8) {
		t.Errorf("the trim is unfinished, or took %d fsync rounds", rounds.Load()-before)
	}
	for _, l := range logs {
		if c.submitTo(l, 20<<10); len(l.segments) != 2 {
			t.Fatalf("%s has %d segments", l.label, len(l.segments))
		}
	}
	c.verify()
}

func TestRollByTimeReopensTheNextSegment(t *testing.T) {
	c := newCrowd(t, 1)
	l := c.all[0]
	c.prepareNext(l)
	c.closeFiles()
	var err error
	next := l.coming
	l.shard.start("roll", func(j *job) { err = l.rollByTime(j) })
	l.shard.start("free space", func(j *job) { l.givePrepared(j) })
	if c.settle(); err != nil || l.active != next {
		t.Fatalf("%d segments, error %v", len(l.segments), err)
	}
	c.mustAppend(100)
	c.verify()
}

func TestSegmentTruncatedWhileClosed(t *testing.T) {
	for name, test := range map[string]struct {
		size   int
		reopen func(*crowd, *Log)
		want   error
	}{
		"write-back":        {4 << 10, func(*crowd, *Log) {}, ErrCorrupt},
		"preallocation":     {4 << 10, func(c *crowd, l *Log) { _ = c.appendTo(firstStepBytes, l) }, ErrCorrupt},
		"only unused space": {12 << 10, func(*crowd, *Log) {}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCrowd(t, 1)
			l := c.all[0]
			c.submitTo(l, 10<<10)
			c.trim()
			c.submitTo(l, 100)
			c.closeFiles()
			path := l.active.path()
			whole, err := c.disk.ReadFile(path)
			c.check(err)
			c.check(c.disk.WriteFile(path, whole[:test.size]))
			if test.reopen(c, l); !c.trim() || !errors.Is(l.Failure(), test.want) {
				t.Fatalf("the trim is unfinished, or the log's failure is %v", l.Failure())
			}
			if test.want != nil {
				if left, _ := c.disk.ReadFile(path); len(left) != test.size {
					t.Errorf("the file has grown to %d bytes", len(left))
				}
				c.check(c.disk.WriteFile(path, whole)) // the last batch is only in the spill
			}
			c.verify()
		})
	}
}

func TestCloseReportsAFailedWriteBack(t *testing.T) {
	c := newCrowd(t, 1)
	c.mustAppend(100)
	c.disk.AddFault(crash.Fault{Kind: disk.Write, Path: c.all[0].active.path(), Err: syscall.EIO})
	if err := c.shutDown(); !errors.Is(err, syscall.EIO) {
		t.Errorf("close: %v", err)
	}
	c.verify()
}

func TestCloseReportsStagedBatchesThatAreNotDurable(t *testing.T) {
	c := newCrowd(t, 1)
	l := c.all[0]
	c.step.EnableStaging()
	c.check(c.step.Configure(context.Background(), l.id, LogConfig{FlushMessages: 1000}))
	c.submitTo(l, 100)
	c.submitTo(l, 100) // maps the staging file
	c.pass(200 * time.Millisecond)
	c.disk.AddFault(crash.Fault{Kind: disk.Open, Err: syscall.EMFILE})
	l.active.limit = 0 // its writes wait for a checkpoint
	c.submitTo(l, directBytes)
	if err := c.shutDown(); !errors.Is(err, ErrNoSpace) {
		t.Errorf("close at %+v: %v", l.Frontiers(), err)
	}
}

func TestCreateIgnoresOnlyShortagesOfPreallocation(t *testing.T) {
	for fault, want := range map[error]error{syscall.ENOSPC: nil, syscall.EIO: syscall.EIO} {
		c := newCrowd(t, 1)
		c.id = LogID{0xfe, 0xfe}
		c.disk.AddFault(crash.Fault{Kind: disk.Preallocate, Path: "*/*.log", Nth: 1, Err: fault})
		if err := c.tryOpen(); !errors.Is(err, want) {
			t.Errorf("create with %v: %v", fault, err)
		} else if err != nil {
			c.open()
		}
		c.submitTo(c.log, 100)
	}
}

func TestReplayIntoClosedSegmentsNeedsNoSpace(t *testing.T) {
	c := newCrowd(t, 1)
	c.mustAppend(100)
	c.disk = c.disk.Kill(1)
	c.step.Abandon()
	c.disk.AddFault(crash.Fault{Kind: disk.Preallocate, Path: "*/*.log", Err: syscall.ENOSPC})
	c.on(c.disk)
	c.start()
	c.openLogs(len(c.all))
	c.verify()
}

func TestFrameBuffersCountShardsThatShareThePool(t *testing.T) {
	const frameBytes = 64 << 10
	newPool := func() *buffer.Pool { return buffer.NewPool("tail", 16<<20) }
	e := new(Engine)
	for _, pool := range append(slices.Repeat([]*buffer.Pool{newPool()}, 64), newPool()) {
		s := &shard{engine: e, options: Options{Tail: pool}}
		s.journal.shard, s.journal.frameBytes = s, frameBytes
		e.shards = append(e.shards, s)
	}
	shared, alone := &e.shards[0].journal, &e.shards[64].journal
	shared.takeBuffers()
	if alone.takeBuffers(); len(shared.memory) != 0 || len(alone.memory) != plan.FramesMax {
		t.Errorf("%d buffers from the shared pool, %d from the other", len(shared.memory), len(alone.memory))
	}
}

func TestDiskIsReopenedWhileWritesWaitForDescriptors(t *testing.T) {
	r := newDisksRig(t, 1, JournalBytesMin)
	r.start()
	logs := r.openLogs(6)
	r.mustWrite(logs...)
	s := logs[0].shard
	s.start("close files", func(j *job) { _ = s.files.reduceBelow(j, 1) })
	r.disks[0].AddFault(crash.Fault{Kind: disk.Open, Path: "*/*.log", Err: syscall.EMFILE})
	if r.run(plan.TrimAge + time.Second); s.files.shortWriters == 0 {
		t.Fatal("no write waits")
	}
	r.step.FailDisk(0, syscall.EIO)
	r.closeDisk(0)
	r.disks[0].ClearFaults()
	r.disks[0] = r.disks[0].Crash(1)
	if err := r.reopenDisk(0, len(logs)); err != nil {
		t.Fatal(err)
	}
	logs = r.openLogs(len(logs))
	r.expectKept(logs...)
	r.mustWrite(logs...)
	if r.close(); r.tail.InUseBytes() != 0 || s.files.shortWriters != 0 {
		t.Errorf("%d bytes in use, %d waiting writers", r.tail.InUseBytes(), s.files.shortWriters)
	}
}
