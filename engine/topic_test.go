package engine

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

// crashRig is a rig on a crash disk, started and opened.
func crashRig(t *testing.T, config LogConfig, tune func(*Options)) (*rig, *crash.Disk) {
	r := newRig(t)
	d := crash.New(crash.Options{Seed: 1})
	r.config, r.tune = config, tune
	r.on(d)
	r.start()
	r.open()
	return r, d
}

// on makes the rig start on d; each further shard has a queue of its own.
func (r *rig) on(d *crash.Disk) {
	next := d
	r.opened = func() (disk.Disk, error) {
		if next != nil {
			next = nil
			return d, nil
		}
		return d.Sibling(), nil
	}
}

// again cuts the power, with everything that completed kept or not by seed, and
// opens engine and log on what is left.
func (r *rig) again(d *crash.Disk, seed uint64) *crash.Disk {
	r.Helper()
	after := d.Crash(seed)
	r.step.Abandon()
	r.on(after)
	r.start()
	r.open()
	return after
}

// fill produces count batches of size bytes and returns copies of them.
func (r *rig) fill(count, size int) []record.Batch {
	r.Helper()
	var all []record.Batch
	for range count {
		b := batchOf(uint64(r.millis)+uint64(len(all))+uint64(r.log.next.offset)<<8, 2, size, r.millis)
		r.produce(b)
		all = append(all, append(record.Batch(nil), b...))
	}
	return all
}

func (r *rig) path(name string) string { return r.id.String() + "/" + name }

func (r *rig) expect(want []record.Batch, got []record.Batch) {
	r.Helper()
	if len(got) != len(want) {
		r.Fatalf("%d batches, want %d", len(got), len(want))
	}
	for i := range want {
		if !bytes.Equal(want[i], got[i]) {
			r.Fatalf("batch %d (offset %d) differs", i, want[i].BaseOffset())
		}
	}
}

// Retention by bytes and by time, on sealed segments; the start offset is
// durable before files go (rule 8), and freed files become coming segments.
func TestRetention(t *testing.T) {
	config := LogConfig{SegmentBytes: 16 << 10, RetentionBytes: 40 << 10, RetentionMillis: -1, Delete: true, FileDeleteMillis: 1}
	r, d := crashRig(t, config, func(o *Options) { o.RetentionInterval = time.Second })
	all := r.fill(100, 1000)
	r.pass(3 * time.Second)
	status, err := r.step.Status(context.Background(), r.id)
	if err != nil {
		t.Fatal(err)
	}
	if status.Bytes < 40<<10 || status.Bytes > 56<<10 || status.Frontiers.Start == 0 {
		t.Fatalf("%d bytes from %d on are left of 106 KB at retention.bytes of 40 KiB", status.Bytes, status.Frontiers.Start)
	}
	if _, err := r.read(0, 1<<20); !errors.Is(err, ErrOffsetOutOfRange) {
		t.Fatalf("read below the start: %v", err)
	}
	first := int(status.Frontiers.Start / 2)
	r.expect(all[first:], r.readAll(status.Frontiers.Start))

	all = append(all, r.fill(60, 1000)...) // onto recycled files
	d = r.again(d, 5)
	start := r.log.Frontiers().Start
	r.expect(all[start/2:], r.readAll(start))

	config.RetentionBytes, config.RetentionMillis = -1, 10_000
	if err := r.step.Configure(context.Background(), r.id, config); err != nil {
		t.Fatal(err)
	}
	r.pass(15 * time.Second)
	if f := r.log.Frontiers(); f.Start != f.Next {
		t.Fatalf("after retention.ms of a quiet log: %+v", f)
	}
	r.fill(1, 100)
	logs := 0
	for _, name := range d.List() {
		if strings.HasSuffix(name, segment.LogSuffix) {
			logs++
		}
	}
	if logs != 1 {
		t.Fatalf("files are left: %v", d.List())
	}
}

// A start that is raised finds segments that are too many as well: the log then
// begins behind the last that goes, not at the offset that was asked for.
func TestStartIsRaisedPastSegmentsThatAreTooMany(t *testing.T) {
	config := LogConfig{SegmentBytes: 16 << 10, RetentionBytes: 40 << 10, RetentionMillis: -1, Delete: true, FileDeleteMillis: 1}
	r, d := crashRig(t, config, nil)
	all := r.fill(100, 1000)
	if err := r.step.AdvanceStart(context.Background(), r.id, 2); err != nil {
		t.Fatal(err)
	}
	r.settle()
	for range 2 {
		start := r.log.Frontiers().Start
		r.expect(all[start/2:], r.readAll(start))
		if start <= 2 {
			t.Fatalf("the log begins at %d: nothing was too many, so the test tests nothing", start)
		}
		d = r.again(d, 5)
	}
}

// What the replica knows of the producers of deleted segments survives them, whenever the power is cut: a restart has it
// from a snapshot.
func TestRetentionLeavesWhatTheReplicaKnows(t *testing.T) {
	for _, retentionBytes := range []int64{1, 20 << 10} {
		deleted := false
		for seed := uint64(0); seed < 75; seed += testenv.Volume[uint64](3, 1) {
			config := LogConfig{SegmentBytes: 16 << 10, RetentionBytes: retentionBytes, RetentionMillis: -1, Delete: true, FileDeleteMillis: 1}
			r, d := crashRig(t, config, nil)
			r.fill(int(20+seed%7), 1000)
			for range 20 {
				r.submit(batchOf(seed, 2, 1000, r.millis))
			}
			for range 2 * seed {
				if err := r.step.Turn(); err != nil {
					t.Fatal(err)
				}
			}
			r.again(d, seed)
			f := r.log.Frontiers()
			deleted = deleted || f.Start > 0
			if want := uint64(f.Next / 2); r.alone.batches != want {
				t.Errorf("retention.bytes %d, seed %d: of the %d batches that the log had, which begins at %d, the replica knows of %d", retentionBytes, seed, want, f.Start, r.alone.batches)
			}
		}
		if !deleted {
			t.Error("nothing was deleted, so the test tests nothing")
		}
	}
}

// Retention may not rest on a snapshot that a close has written and not flushed yet.
func TestRetentionWhileTheEngineCloses(t *testing.T) {
	for seed := range uint64(20) {
		config := LogConfig{SegmentBytes: 64 << 10, RetentionBytes: -1, RetentionMillis: -1, FileDeleteMillis: 1}
		r, d := crashRig(t, config, func(o *Options) { o.JournalBytes, o.RetentionInterval = 1<<20, time.Millisecond })
		r.fill(9, 40_000)
		r.log.config.Delete, r.log.config.RetentionBytes = true, 1
		s := r.step.shards[0]
		s.options.Monotonic = func() time.Duration {
			r.now += time.Millisecond
			if s.closing && r.log.startDurable == 16 { // all but the active segment
				d.Halt()
			}
			return r.now
		}
		_ = r.step.Close(context.Background())
		r.again(d, seed)
		if r.alone.batches != 9 {
			t.Errorf("seed %d: of 9 batches the replica knows of %d, the log begins at %d", seed, r.alone.batches, r.log.start)
		}
		r.step.Abandon()
	}
}

// A snapshot from before the log's begin is not believed: the replica would take its producers to be where they were then.
func TestASnapshotFromBeforeTheBeginIsNotUsed(t *testing.T) {
	r := newRig(t)
	r.config = LogConfig{SegmentBytes: 16 << 10, RetentionBytes: 1, RetentionMillis: -1, Delete: true, FileDeleteMillis: 1}
	r.start()
	r.open()
	r.fill(60, 1000)
	r.crash()
	snapshots, err := filepath.Glob(filepath.Join(r.root, r.path("*"+segment.SnapshotSuffix)))
	if err != nil || len(snapshots) != 2 {
		t.Fatalf("there are the snapshots %v, %v; want 2", snapshots, err)
	}
	if err := os.Remove(slices.Max(snapshots)); err != nil {
		t.Fatal(err)
	}
	r.start()
	r.open()
	if r.alone.restored != -1 {
		t.Errorf("a snapshot of %d batches is used for a log that begins at %v", r.alone.restored, r.log.Frontiers())
	}
	r.close()
}

// Retention does not rest on snapshots that a start could not use: the next one would know nothing of the producers of
// what was deleted.
func TestRetentionDoesNotRestOnDamagedSnapshots(t *testing.T) {
	r := newRig(t)
	r.config = LogConfig{SegmentBytes: 16 << 10, RetentionBytes: -1, RetentionMillis: -1, Delete: true, FileDeleteMillis: 1}
	r.start()
	r.open()
	r.fill(300, 1000)
	r.close()
	snapshots, err := filepath.Glob(filepath.Join(r.root, r.path("*"+segment.SnapshotSuffix)))
	if err != nil || len(snapshots) == 0 {
		t.Fatalf("there are the snapshots %v, %v", snapshots, err)
	}
	for _, name := range snapshots {
		if err := os.WriteFile(name, []byte("no snapshot"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	r.config.RetentionBytes = 20 << 10
	r.start()
	r.open()
	r.pass(10 * time.Minute)
	if r.log.Frontiers().Start == 0 {
		t.Fatal("nothing was deleted, so the test tests nothing")
	}
	r.crash()
	r.start()
	r.open()
	if f := r.log.Frontiers(); r.alone.batches != uint64(f.Next/2) {
		t.Errorf("of the %d batches that the log had, which begins at %d, the replica knows of %d", f.Next/2, f.Start, r.alone.batches)
	}
	r.close()
}

// Scenario 47: records from the future pin neither their segment nor those after it.
func TestFutureTimestampsDoNotPinSegments(t *testing.T) {
	config := LogConfig{SegmentBytes: 16 << 10, RetentionMillis: 10_000, Delete: true}
	r, _ := crashRig(t, config, func(o *Options) { o.RetentionInterval = time.Second })
	future := r.millis + 10*365*24*3600*1000
	for i := range 40 {
		r.produce(batchOf(uint64(i), 1, 1000, future))
	}
	r.pass(15 * time.Second)
	if f := r.log.Frontiers(); f.Start != f.Next {
		t.Fatalf("a future timestamp pins the log: %+v", f)
	}
}

// A producer whose clock is days behind loses nothing early: retention counts from the
// append, also of a segment that was the active one when the power went.
func TestPastTimestampsExpireNothingEarly(t *testing.T) {
	config := LogConfig{SegmentBytes: 16 << 10, RetentionMillis: 10_000, Delete: true}
	r, d := crashRig(t, config, func(o *Options) { o.RetentionInterval = time.Second })
	past := r.millis - 20_000
	for i := range 40 {
		r.produce(batchOf(uint64(i), 1, 1000, past))
	}
	r.pass(6 * time.Second)
	if f := r.log.Frontiers(); f.Start != 0 {
		t.Fatalf("gone after half of retention.ms: %+v", f)
	}
	r.again(d, 7) // the checkpoint knows when the last append was
	r.pass(3 * time.Second)
	if f := r.log.Frontiers(); f.Start != 0 {
		t.Fatalf("gone after a restart and before retention.ms is over: %+v", f)
	}
	r.pass(4 * time.Second)
	if f := r.log.Frontiers(); f.Start != f.Next {
		t.Fatalf("retention.ms after the last append, restart or not: %+v", f)
	}
}

// KIP-101, KIP-279: where each epoch ends, also after a restart and a cut.
func TestEpochEnds(t *testing.T) {
	r, d := crashRig(t, LogConfig{SegmentBytes: 16 << 10}, nil)
	ctx := context.Background()
	lead := func(epoch int32) {
		t.Helper()
		if err := r.step.Lead(ctx, r.id, epoch); err != nil {
			t.Fatal(err)
		}
	}
	lead(2)
	r.fill(20, 1000) // [0, 40)
	lead(5)
	lead(7)
	r.fill(5, 1000) // [40, 50)
	if err := r.step.Lead(ctx, r.id, 6); err == nil {
		t.Fatal("led under an older epoch")
	}
	check := func(when string, rows ...[3]int64) {
		t.Helper()
		for _, row := range rows {
			epoch, end, err := r.step.EpochEnd(ctx, r.id, int32(row[0]))
			if err != nil || int64(epoch) != row[1] || end != row[2] {
				t.Errorf("%s: epoch %d ends as %d at %d (%v), want %d at %d", when, row[0], epoch, end, err, row[1], row[2])
			}
		}
	}
	rows := [][3]int64{{1, 1, 0}, {2, 2, 40}, {5, 2, 40}, {6, 2, 40}, {7, 7, 50}, {9, 7, 50}}
	check("running", rows...)
	d = r.again(d, 3)
	check("restarted", rows...)
	if err := r.step.Truncate(ctx, r.id, 40); err != nil {
		t.Fatal(err)
	}
	check("cut", [][3]int64{{2, 2, 40}, {7, 2, 40}}...)
	r.again(d, 4)
	check("cut and restarted", [][3]int64{{2, 2, 40}, {7, 2, 40}}...)
}

// An epoch whose records were deleted ends where the next one began. A consumer that stopped there would take -1 for a log that
// was cut, and go to auto.offset.reset: with latest it misses all there is.
func TestEpochOfDeletedRecordsEndsWhereTheNextBegan(t *testing.T) {
	r, d := crashRig(t, LogConfig{SegmentBytes: 16 << 10}, nil)
	ctx := context.Background()
	r.fill(20, 1000) // [0, 40)
	if err := r.step.Lead(ctx, r.id, 3); err != nil {
		t.Fatal(err)
	}
	r.fill(20, 1000) // [40, 80)
	if err := r.step.AdvanceStart(ctx, r.id, 70); err != nil {
		t.Fatal(err)
	}
	r.settle()
	if len(r.log.epochs) != 1 {
		t.Fatalf("nothing was deleted: %+v", r.log.epochs)
	}
	for _, when := range []string{"running", "restarted"} {
		if epoch, end, err := r.step.EpochEnd(ctx, r.id, 0); err != nil || epoch != 0 || end != 40 {
			t.Errorf("%s: epoch 0 ends as %d at %d (%v), want 0 at 40", when, epoch, end, err)
		}
		d = r.again(d, 5)
	}
}

// flush.messages > 1: answered when written, durable by flush.messages or flush.ms. With
// a journal a frame is flushed for all logs that are in it.
func TestRelaxedLogIsFlushedInTime(t *testing.T) {
	r, _ := crashRig(t, LogConfig{FlushMessages: 10, FlushMillis: 200}, nil)
	r.fill(1, 100)
	if f := r.log.Frontiers(); f.HighWatermark != 2 || f.Durable != 0 && !r.journals() {
		t.Fatalf("after the write: %+v", f)
	}
	r.pass(300 * time.Millisecond)
	if f := r.log.Frontiers(); f.Durable != 2 {
		t.Fatalf("after flush.ms: %+v", f)
	}
	r.fill(5, 100)
	if f := r.log.Frontiers(); f.Durable != 12 {
		t.Fatalf("after flush.messages: %+v", f)
	}
	r.fill(1, 100)
	r.close()
}

// flush.messages > 1: bytes that are written need no memory any more, although no
// flush covers them (but those of the journal, and of its trims). The tail is a fraction of what is appended, nothing asks for
// a flush, and every record comes back, most of them from disk.
func TestRelaxedLogNeedsNoFlushToGoOn(t *testing.T) {
	r := newRig(t)
	r.tail = buffer.NewPool("small tail", 128<<10)
	r.config = LogConfig{FlushMessages: 1 << 40}
	r.start()
	r.open()
	before := r.step.shards[0].counters.flushes.Load()
	all := r.fill(100, 8000)
	if n := r.step.shards[0].counters.flushes.Load() - before; n != 0 && !r.journals() {
		t.Fatalf("%d flushes of a log that asks for none", n)
	}
	if f := r.log.Frontiers(); f.HighWatermark != 200 || f.Durable != 0 && !r.journals() {
		t.Fatalf("frontiers %+v", f)
	}
	r.expect(all, r.readAll(0))
	r.close()
}

// Deleting takes the name away at once and durably, the files slowly; a directory
// that nobody opened is listed and can be removed.
func TestDeleteAndUnknown(t *testing.T) {
	r, d := crashRig(t, LogConfig{FileDeleteMillis: 1000}, nil)
	ctx := context.Background()
	r.fill(3, 1000)
	if _, err := r.step.Open(ctx, LogSpec{ID: LogID{9}, Replica: new(aloneReplica)}); !errors.Is(err, ErrUnknownLog) {
		t.Fatalf("open of a log that is not here: %v", err)
	}
	if _, err := r.step.Create(ctx, LogSpec{ID: LogID{9}, Label: "other-0", Replica: new(aloneReplica)}); err != nil {
		t.Fatal(err)
	}
	if err := r.step.Delete(ctx, r.id); err != nil {
		t.Fatal(err)
	}
	if _, ok := r.step.Log(r.id); ok {
		t.Fatal("a deleted log is open")
	}
	d = d.Crash(1)
	r.step.Abandon()
	r.on(d)
	r.start()
	if unknown := r.step.Unknown(); len(unknown) != 1 || unknown[0] != (LogID{9}) {
		t.Fatalf("unknown: %v", unknown)
	}
	if err := r.step.Remove(ctx, LogID{9}); err != nil {
		t.Fatal(err)
	}
	if unknown := r.step.Unknown(); len(unknown) != 0 {
		t.Fatalf("unknown after removal: %v", unknown)
	}
	r.pass(5 * time.Second)
	for _, name := range d.List() {
		if strings.Contains(name, r.id.String()) || strings.Contains(name, (LogID{9}).String()) {
			t.Errorf("%s is left", name)
		}
	}
}

func (r *rig) crashDisk() *crash.Disk { return r.step.shards[0].disk.(*crash.Disk) }

// flush.ms holds for what was written while a flush was under way, too, and beside logs that are in less of a hurry: a clock is set for it.
func TestFlushMillisOfWhatCameDuringAFlush(t *testing.T) {
	t.Run("direct", func(t *testing.T) {
		r, d := crashRig(t, LogConfig{FlushMessages: 1000, FlushMillis: 200}, func(o *Options) { o.JournalBytes = 0 })
		r.fill(1, 100)
		held := d.AddFault(crash.Fault{Kind: disk.Flush, Times: 1, Effect: crash.Delay, Completions: 1})
		r.now += 300 * time.Millisecond
		r.fill(1, 100)
		l := r.log
		if held.Fired() != 1 || l.completed.offset == l.flushed.offset {
			t.Fatalf("nothing came during a flush: %d, %v", held.Fired(), r)
		}
		if z := &l.lazy.timer; z.index == 0 || z.at > r.now+200*time.Millisecond {
			t.Fatalf("nothing flushes the rest in time: %+v", z)
		}
	})
	t.Run("journal", func(t *testing.T) {
		r, _ := crashRig(t, LogConfig{FlushMessages: 1000}, func(o *Options) { o.JournalBytes = storyRing })
		r.fill(1, 100)
		r.id, r.config.FlushMillis = LogID{9}, 20
		r.open()
		r.fill(1, 100)
		if z := &r.step.shards[0].journal.flushTimer; z.index == 0 || z.at > r.now+20*time.Millisecond {
			t.Fatalf("the second log is not flushed in time: %+v at %v", z, r.now)
		}
	})
}
