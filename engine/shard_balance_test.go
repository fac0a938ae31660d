package engine

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/balance"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
	"ringlog/internal/base/stages"
	"ringlog/test/kit/testenv"
)

// loadRig is an engine with PlaceByLoad whose clock advances only by what the test charges.
type loadRig struct {
	*rig
	disk     *crash.Disk
	balancer *balancer
	open     []*Log
	output   strings.Builder

	placement Placement
	shards    int
	spare     float64
	// A write takes cpu on the shard's thread, and then device in a wait.
	cpu, device time.Duration
}

type costlyDisk struct {
	disk.Disk
	rig    *loadRig
	writes int
}

func (d *costlyDisk) Submit(op *disk.Operation) {
	if op.Kind == disk.Write {
		d.rig.now += d.rig.cpu
		d.writes++
	}
	d.Disk.Submit(op)
}

func (d *costlyDisk) Wait(finished []*disk.Operation, timeout time.Duration) ([]*disk.Operation, error) {
	d.rig.now += time.Duration(d.writes) * d.rig.device
	d.writes = 0
	return d.Disk.Wait(finished, timeout)
}

func newLoadRig(t *testing.T, placement Placement, logs int) *loadRig {
	r := &loadRig{rig: newRig(t), disk: crash.New(crash.Options{Seed: 1}), placement: placement, shards: 8, spare: 4}
	r.logs = slog.New(slog.NewTextHandler(&r.output, nil))
	r.tune = func(o *Options) {
		o.Placement, o.JournalBytes, o.FirstJournalBytes = r.placement, JournalBytesMin, 8*JournalBytesMin
		o.IndexBytes, o.FilesOpenMax, o.ScrubBytesPerSecond = 8<<20, 800, 8<<20
		o.Disks = []DiskOptions{{Shards: r.shards, SpareCores: func() float64 { return r.spare },
			Open: func() (disk.Disk, error) { return &costlyDisk{Disk: r.disk.Sibling(), rig: r}, nil }}}
	}
	r.boot(logs)
	return r
}

func (r *loadRig) boot(logs int) {
	r.start()
	r.open = r.openLogs(logs)
	r.settle()
	r.balancer = r.step.newBalancer(r.step.volumes[0])
}

func (r *loadRig) cutPower() {
	r.disk = r.disk.Crash(1)
	r.step.Abandon()
	r.boot(len(r.open))
}

// load appends to logs without a pause for some windows, or lets them pass if there are no logs.
func (r *loadRig) load(windows int, logs ...*Log) {
	for range windows {
		for end := r.now + balance.Interval; r.now < end; {
			if len(logs) == 0 {
				r.pass(balance.Interval)
			} else {
				r.appendTo(1, 200, logs...)
			}
		}
		r.balancer.followLoad(r.Context())
	}
	r.settle()
}

func (r *loadRig) expectInUse(want int64) {
	r.Helper()
	if got := r.step.Metrics().ShardsInUse; got != want {
		r.Fatalf("%d shards are in use, want %d; the logs are on %v", got, want, homes(r.open))
	}
}

// spread saturates the first shard with the first logs, until some of them have moved.
func (r *loadRig) spread(busy int) {
	r.cpu = 20 * time.Millisecond
	r.load(4, r.open[:busy]...)
	r.cpu = 0
	r.expectInUse(2)
}

func TestSaturatedShardSpreadsItsBusyLogsAndGathersThemAgain(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 10)
	r.expectInUse(1)
	r.spread(4)
	if got := homes(r.open); !same(got, []int32{1, 1, 0, 0, 0, 0, 0, 0, 0, 0}) || r.step.Metrics().MovedLogs != 2 {
		t.Fatalf("the logs are on %v", got)
	}
	if !strings.Contains(r.output.String(), `msg="moved logs to another shard" shard=0 to=1 reason="its thread is saturated" logs=2`) {
		t.Errorf("the log has:\n%s", &r.output)
	}
	r.open = r.openLogs(12)
	before, next := homes(r.open), r.open[0].Frontiers().Next
	if !same(before[10:], []int32{1, 0}) {
		t.Errorf("new logs are on %v", before[10:])
	}
	r.cutPower()
	if got := homes(r.open); !same(got, before) || r.open[0].Frontiers().Next != next {
		t.Fatalf("after a power cut the logs are on %v, and before it on %v", got, before)
	}
	r.load(100)
	r.expectInUse(2)
	r.load(30)
	r.expectInUse(1)
	r.cutPower()
	r.expectInUse(1)
	if strings.Contains(r.output.String(), "level=WARN") {
		t.Errorf("the log has:\n%s", &r.output)
	}
}

func TestOnlyASaturatedThreadSpreads(t *testing.T) {
	for name, load := range map[string]func(*loadRig){
		"bound by the device": func(r *loadRig) {
			r.cpu, r.device = 5*time.Millisecond, 15*time.Millisecond
			r.load(10, r.open...)
		},
		"no idle CPU": func(r *loadRig) {
			r.cpu, r.spare = 20*time.Millisecond, 0.1
			r.load(10, r.open...)
		},
		"background work": func(r *loadRig) {
			r.cpu = time.Millisecond
			for range 10 {
				r.step.shards[0].startWork(stages.Scrub, "scrub", func(*job) { r.now += balance.Interval })
				r.appendTo(1, 200, r.open...)
				r.balancer.followLoad(r.Context())
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newLoadRig(t, PlaceByLoad, 8)
			load(r)
			r.expectInUse(1)
		})
	}
}

func TestStartupGathersAnEvenPlacement(t *testing.T) {
	r := newLoadRig(t, PlaceEvenly, 16)
	r.expectInUse(8)
	r.appendTo(1, 200, r.open...)
	r.placement = PlaceByLoad
	for range 2 {
		r.cutPower()
		r.expectInUse(1)
		if slices.ContainsFunc(r.open, func(l *Log) bool { return l.Frontiers().Durable != 1 }) {
			t.Fatal("a record is lost")
		}
	}
}

func TestSpreadLogsSurviveAChangedShardCount(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 3)
	r.move(r.open[1], 1)
	r.move(r.open[2], 7)
	r.shards = 4
	r.cutPower()
	if got := homes(r.open); !same(got, []int32{0, 1, 3}) {
		t.Errorf("the logs are on %v", got)
	}
}

func TestNewLogsOfTheFirstShardWriteNoTable(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 4)
	if slices.Contains(r.disk.List(), segment.PlacementName) {
		t.Error("a placement table was written")
	}
}

func TestBudgetsAreDividedAmongTheShardsInUse(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 4)
	first := r.step.shards[0]
	expect := func(shards int64) {
		t.Helper()
		r.settle()
		got := []int64{first.indexBytesMax(), int64(first.files.configured), first.scrubber.plan.BytesPerSecond}
		if want := []int64{8 << 20 / shards, 800 / shards, 8 << 20 / shards}; !slices.Equal(got, want) {
			t.Errorf("with %d shards in use the first has the budgets %v, want %v", shards, got, want)
		}
	}
	expect(1)
	r.move(r.open[0], 5)
	expect(2)
	r.move(r.open[0], 0)
	expect(1)
	if first.journal.size != 8*JournalBytesMin || r.step.shards[1].journal.size != JournalBytesMin {
		t.Errorf("the journals have %d and %d bytes", first.journal.size, r.step.shards[1].journal.size)
	}
}

func TestFirstShardTakesTheSmallJournalOnAFullDisk(t *testing.T) {
	r := newLoadRig(t, PlaceEvenly, 0)
	r.step.Abandon()
	r.disk = crash.New(crash.Options{Seed: 1})
	r.disk.AddFault(crash.Fault{Kind: disk.Preallocate, Path: segment.JournalName(0) + segment.NewSuffix, Err: syscall.ENOSPC, Times: 1})
	r.boot(1)
	if size := r.step.shards[0].journal.size; size != JournalBytesMin {
		t.Errorf("the journal has %d bytes", size)
	}
}

func TestLogsThatMoveTogetherShareTheirCheckpoints(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, moveBatchLogs+10)
	r.appendTo(1, 100, r.open...)
	to := r.step.shards[1]
	before := to.counters.checkpoints.Load()
	if err := r.step.MoveAll(0, 1); err != nil {
		t.Fatal(err)
	}
	if written := to.counters.checkpoints.Load() - before; to.logs.count != len(r.open) || written > 6 {
		t.Errorf("%d logs have moved, with %d checkpoints", to.logs.count, written)
	}
}

func TestAutomaticMoveLeavesABusyLogAlone(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 3)
	from, to := r.step.shards[0], r.step.shards[1]
	r.open[0].hold(holdRewrite)
	checks := 0
	stays := func(l *Log) error {
		if l == r.open[1] { // its pass begins after the move was announced
			checks++
			if checks > 1 {
				l.hold(holdRewrite)
			}
		}
		return l.longWork()
	}
	moved, err := r.step.moveLogs(r.Context(), r.open, from, to, stays)
	if moved != 1 || !errors.Is(err, errLogBusy) || !same(homes(r.open), []int32{0, 0, 1}) {
		t.Fatalf("%d moved: %v; the logs are on %v", moved, err, homes(r.open))
	}
	if _, listed := to.checkpointer.find(r.open[1].id); listed {
		t.Error("the other shard's checkpoint keeps a log that did not come")
	}
}

func TestNoLogMovesToAPoisonedShard(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 1)
	r.step.shards[1].failLogs(syscall.EIO)
	if err := r.step.MoveAll(0, 1); !errors.Is(err, ErrPoisoned) || r.open[0].Failure() != nil {
		t.Errorf("the move ended with %v, and the log with %v", err, r.open[0].Failure())
	}
}

// A read is held for a log that is on its way. Meanwhile its other log leaves that shard.
func TestHeldReadDoesNotFollowALogThatHasLeft(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 2)
	first := r.step.shards[0]
	held := &moving{log: r.open[0], to: first}
	first.expect(held)
	read, done := joint(r.open, 1, time.Hour)
	r.step.Read(read)
	r.settle()
	r.move(r.open[1], 1)
	first.arrived(held)
	if *done != 1 || read.Parts[1].Err != nil || r.open[1].parked.head != nil {
		t.Errorf("the read was answered %d times, with %v", *done, read.Parts[1].Err)
	}
}

// The disk fails and is closed at each moment of a move. No log may stay registered.
func TestDiskClosesDuringAMove(t *testing.T) {
	for turns, moved := 0, false; !moved; turns++ {
		r := newLoadRig(t, PlaceByLoad, 1)
		l := r.open[0]
		r.step.SetConfig(l, LogConfig{SegmentBytes: 4096})
		for range 4 { // the old shard closes their files one by one
			r.appendTo(1, 3000, l)
		}
		r.step.shards[0].post(func(j *job) error { return j.shard.moveAway(j, l, r.step.shards[1], noObstacle) })
		for range turns {
			if err := r.step.Turn(); err != nil {
				t.Fatal(err)
			}
		}
		moved = l.shard.number == 1
		r.step.FailDisk(0, syscall.EIO)
		if err := r.step.CloseDisk(r.Context(), 0); err != nil {
			t.Fatal(err)
		}
		if _, open := r.step.Log(l.id); open {
			t.Fatalf("after %d turns: the log is still open", turns)
		}
		r.step.Abandon()
	}
}

// Logs move in batches on real threads, while they roll, are appended to and read, and lose their cached records.
func TestRandomPlacementUnderLoad(t *testing.T) {
	ways(t, func(t *testing.T, journalBytes int64) {
		e, logs := threadedWith(t, Options{OpenDisk: temporaryDisk(t), Shards: 3, JournalBytes: journalBytes, Placement: PlaceRandomly,
			RetentionInterval: 5 * time.Millisecond, FileCheckInterval: 5 * time.Millisecond}, 9)
		for _, l := range logs {
			e.SetConfig(l, LogConfig{SegmentBytes: 16 << 10, RetentionMillis: -1})
		}
		ctx, stop := context.WithCancel(t.Context())
		var load, moves sync.WaitGroup
		underLoad(t, &load, e, logs, 2, testenv.Volume(100, 1000))
		moves.Go(func() { // beside the engine's own balancer
			for b := e.newBalancer(e.volumes[0]); ctx.Err() == nil || e.Metrics().MovedLogs == 0; {
				b.shuffle(t.Context())
			}
		})
		load.Wait()
		stop()
		moves.Wait()
		t.Log(e.Metrics().MovedLogs, "moves")
	})
}

// Shutdown lists a shard's logs when it begins, so a log that has not left by then must stay.
func TestLogStaysOnAShardThatCloses(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 1)
	l, first := r.open[0], r.step.shards[0]
	stays := func(*Log) error {
		if l.side.saved.offset == l.next.offset && l.next.offset > 0 { // the last check: this call comes before the fence
			first.post(func(*job) error { first.closing = true; return nil })
		}
		return nil
	}
	r.appendTo(1, 200, l)
	if moved, err := r.step.moveLogs(r.Context(), r.open, first, r.step.shards[1], stays); moved != 0 || !errors.Is(err, ErrClosed) || l.Shard() != 0 {
		t.Errorf("%d moved: %v", moved, err)
	}
}
