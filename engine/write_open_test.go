package engine

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/plan"
)

// crowd is an engine with four times as many logs as descriptors.
type crowd struct {
	*rig
	disk  *crash.Disk
	all   []*Log
	limit int
	acked map[LogID]int
}

func newCrowd(t *testing.T, shards int) *crowd {
	c := &crowd{rig: newRig(t), disk: crash.New(crash.Options{Seed: 1}), limit: (filesOpenMin + 4) * shards, acked: map[LogID]int{}}
	c.tune = func(o *Options) {
		o.Shards, o.JournalBytes, o.FilesOpenMax, o.FilesOpenLimit = shards, 1<<20, filesOpenMin, c.limit
	}
	c.on(c.disk)
	c.start()
	c.all = c.openLogs(4 * c.limit)
	return c
}

// count counts the operations of a kind on segments from now on.
func (c *crowd) count(kind disk.Kind) *crash.Fault {
	return c.disk.AddFault(crash.Fault{Kind: kind, Path: "*/*.log", Effect: crash.Delay})
}

// run turns until the engine is idle, and checks the limit after each turn.
func (c *crowd) run() {
	c.Helper()
	for turns := 0; turns == 0 || !c.step.Idle(); turns++ {
		if err := c.step.Turn(); err != nil || turns > 100_000 {
			c.Fatalf("turn %d: %v", turns, err)
		}
		for _, s := range c.step.shards {
			if s.files.count+s.files.closing > c.limit/len(c.step.shards) {
				c.Fatalf("shard %d has %d open files", s.number, s.files.count+s.files.closing)
			}
		}
	}
}

// appendTo appends a batch to each log while the clock stands still, and returns the last error.
func (c *crowd) appendTo(size int, logs ...*Log) (err error) {
	c.Helper()
	p := groupOf(1, size, logs...)
	c.step.Append(&p.AppendGroup)
	if c.run(); p.answered != 1 {
		c.Fatal("the appends have no response")
	}
	for i := range p.Appends {
		if a := &p.Appends[i]; a.Err == nil {
			c.acked[a.Log.id]++
		} else {
			err = a.Err
		}
	}
	return err
}

func (c *crowd) mustAppend(size int) {
	c.Helper()
	if err := c.appendTo(size, c.all...); err != nil {
		c.Fatal(err)
	}
}

// trim makes the journal old enough to be trimmed, and reports whether it is empty afterwards.
func (c *crowd) trim() (empty bool) {
	c.Helper()
	c.now += plan.TrimAge
	c.run()
	used := int64(0)
	for _, s := range c.step.shards {
		used += s.journal.used()
	}
	return used == 0
}

// closedLog returns a log whose segment is closed.
func (c *crowd) closedLog() *Log {
	for _, l := range c.all {
		if !l.active.isOpen {
			return l
		}
	}
	c.Fatal("all segments are open")
	return nil
}

// shutDown closes the engine while the clock runs.
func (c *crowd) shutDown() error {
	c.step.shards[0].options.Monotonic = func() time.Duration { c.now += time.Millisecond; return c.now }
	return c.step.Close(context.Background())
}

// verify cuts the power, and checks that every acknowledged batch is there.
func (c *crowd) verify() {
	c.Helper()
	after := c.disk.Crash(1)
	c.step.Abandon()
	c.on(after)
	c.start()
	for _, c.log = range c.openLogs(len(c.all)) {
		if got := len(c.readAll(0)); got != c.acked[c.log.id] {
			c.Fatalf("%s has %d batches, want %d", c.log.label, got, c.acked[c.log.id])
		}
	}
}

func TestJournaledAppendNeedsNoOpenSegment(t *testing.T) {
	for _, shards := range []int{1, 8} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			c := newCrowd(t, shards)
			opens, writes := c.count(disk.Open), c.count(disk.Write)
			c.mustAppend(100)
			first := opens.Fired()
			if c.mustAppend(100); first > shards*filesOpenMin || opens.Fired() > first || writes.Fired() > 0 {
				t.Errorf("%d opens for the first appends, %d for the second, %d segment writes", first, opens.Fired()-first, writes.Fired())
			}
			syncs := c.disk.AddFault(crash.Fault{Kind: disk.SyncFilesystem, Effect: crash.Delay})
			if !c.trim() || opens.Fired()-first > len(c.all) || syncs.Fired() > len(c.all)/8 {
				t.Errorf("the trim of %d logs is unfinished, or took %d opens and %d syncs", len(c.all), opens.Fired()-first, syncs.Fired())
			}
			c.verify()
		})
	}
}

func TestDirectAppendsStayWithinTheDescriptorLimit(t *testing.T) {
	c := newCrowd(t, 1)
	c.mustAppend(directBytes)
	c.mustAppend(directBytes)
	c.verify()
}

func TestFullDiskDoesNotBlockWriteBackToClosedSegments(t *testing.T) {
	c := newCrowd(t, 1)
	c.mustAppend(100)
	c.disk.AddFault(crash.Fault{Kind: disk.Preallocate, Path: "*/*.log", Err: syscall.ENOSPC})
	if err := c.appendTo(firstStepBytes, c.closedLog()); !errors.Is(err, ErrNoSpace) {
		t.Errorf("an append beyond the reserved space: %v", err)
	}
	if c.mustAppend(100); !c.trim() {
		t.Error("the journal is not trimmed")
	}
	c.verify()
}

func TestFailedSyncBeforeACloseKeepsTheJournal(t *testing.T) {
	c := newCrowd(t, 1)
	c.mustAppend(100)
	c.disk.AddFault(crash.Fault{Kind: disk.SyncFilesystem, Nth: 1, Err: syscall.EIO})
	if c.trim() || c.step.Metrics().PoisonedShards != 1 {
		t.Error("the failure was missed")
	}
	c.verify()
}

func TestFailedOpenForWriteBackPoisonsOneLog(t *testing.T) {
	c := newCrowd(t, 1)
	c.mustAppend(100)
	l := c.closedLog()
	c.disk.AddFault(crash.Fault{Kind: disk.Open, Path: l.active.path(), Err: syscall.EIO})
	if !c.trim() || !errors.Is(l.Failure(), syscall.EIO) || c.step.shards[0].counters.poisoned.Load() != 1 {
		t.Errorf("the trim is unfinished, or other logs failed; this one: %v", l.Failure())
	}
	c.verify()
}

func TestWriteBackWithoutDescriptors(t *testing.T) {
	for name, end := range map[string]func(*crowd){
		"shortage ends": func(c *crowd) {
			c.disk.ClearFaults()
			if c.pass(2 * time.Second); !c.trim() {
				c.Error("the journal is not trimmed")
			}
			c.mustAppend(100)
		},
		"shutdown": func(c *crowd) {
			if err := c.shutDown(); !errors.Is(err, syscall.EMFILE) {
				c.Errorf("close: %v", err)
			}
		},
		"shortage ends during shutdown": func(c *crowd) {
			c.disk.ClearFaults()
			c.disk.AddFault(crash.Fault{Kind: disk.Open, Path: "*/*.log", Times: 10, Err: syscall.EMFILE})
			if err := c.shutDown(); err != nil {
				c.Errorf("close: %v", err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCrowd(t, 1)
			c.mustAppend(100)
			l, s := c.closedLog(), c.step.shards[0]
			c.disk.AddFault(crash.Fault{Kind: disk.Open, Path: l.active.path(), Err: syscall.EMFILE})
			c.trim()
			if c.pass(openRetry); s.journal.used() == 0 || s.short == nil || l.Failure() != nil {
				t.Fatalf("%d bytes in the journal, shortage %v, failure %v", s.journal.used(), s.short, l.Failure())
			}
			if c.pass(10 * openRetry); s.files.count > 0 {
				t.Errorf("the shard keeps %d descriptors", s.files.count)
			}
			if err := c.appendTo(100, l); !errors.Is(err, ErrNoSpace) {
				t.Errorf("an append during the shortage: %v", err)
			}
			if err := c.appendTo(100, c.all[len(c.all)-1]); !errors.Is(err, ErrNoSpace) {
				t.Errorf("an append to another closed segment: %v", err)
			}
			end(c)
			c.verify()
		})
	}
}
