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
	"ringlog/engine/segment"
	"ringlog/record"
)

// Kafka: a segment ends at segment.bytes and is named by its first offset.
func TestSegmentsRollAtTheirSizeAndAreNamedByOffset(t *testing.T) {
	r, d := crashRig(t, LogConfig{SegmentBytes: 16 << 10}, nil)
	all := r.fill(60, 1000)
	r.settle()
	status, err := r.step.Status(context.Background(), r.id)
	if err != nil {
		t.Fatal(err)
	}
	if len(status.Segments) < 4 {
		t.Fatalf("%d segments after 60 KB at segment.bytes of 16 KiB", len(status.Segments))
	}
	for _, s := range status.Segments {
		name := r.path(segment.FileName(s.BaseOffset, segment.LogSuffix))
		if _, err := d.ReadFile(name); err != nil {
			t.Errorf("no file %s: %v", name, err)
		}
		if s.Bytes > 16<<10 {
			t.Errorf("segment %d has %d bytes", s.BaseOffset, s.Bytes)
		}
	}
	r.expect(all, r.readAll(0))
	r.again(d, 3)
	r.expect(all, r.readAll(0))
}

// Rule 4 of the sizing of Kafka's log: a batch larger than segment.bytes has a segment of its own.
func TestBatchLargerThanASegment(t *testing.T) {
	r, d := crashRig(t, LogConfig{SegmentBytes: 8 << 10}, nil)
	all := append(r.fill(2, 500), r.fill(1, 100_000)...)
	all = append(all, r.fill(2, 500)...)
	r.expect(all, r.readAll(0))
	r.again(d, 3)
	r.expect(all, r.readAll(0))
}

// Start-up reads what lies above the side state, not the log.
func TestSideStateBoundsRecovery(t *testing.T) {
	r, d := crashRig(t, LogConfig{}, nil)
	r.fill(3, 1<<20)
	r.close()
	r.on(d.Kill(1))
	r.start()
	r.open()
	if m := r.step.Metrics(); m.RecoveredBytes > 64<<10 {
		t.Fatalf("a clean start read %d bytes", m.RecoveredBytes)
	}
	if r.alone.restored != 3 || r.alone.replayed != 0 {
		t.Fatalf("restored %d, replayed %d batches", r.alone.restored, r.alone.replayed)
	}
}

// The engine keeps its descriptors within their bound (scenario 51).
func TestFilesOpenAreBounded(t *testing.T) {
	r, _ := crashRig(t, LogConfig{SegmentBytes: 8 << 10}, func(o *Options) { o.FilesOpenMax = 16 })
	all := r.fill(300, 1000)
	d := r.again(r.crashDisk(), 3)
	r.expect(all, r.readAll(0))
	if m := r.step.Metrics(); m.FilesOpen > 20 {
		t.Fatalf("%d files are open", m.FilesOpen)
	}
	_ = d
}

// fewFiles makes the rig start with more logs than files may be open.
func fewFiles(t *testing.T) (*rig, []*Log) {
	r, d := crashRig(t, LogConfig{}, func(o *Options) { o.FilesOpenMax, o.FreeBytesMin = filesOpenMin, 1 })
	open := func() (logs []*Log) {
		for i := range byte(4 * filesOpenMin) {
			r.id = LogID{1, i}
			r.open()
			r.fill(1, 1000)
			logs = append(logs, r.log)
		}
		return logs
	}
	open()
	r.close()
	r.on(d.Kill(1))
	r.start()
	return r, open()
}

// A file that gets space stays open while it is asked how much is free, however many others are opened meanwhile: else its log
// is poisoned by a disk on which nothing is wrong.
func TestFilesThatGetSpaceStayOpen(t *testing.T) {
	r, logs := fewFiles(t)
	r.crashDisk().AddFault(crash.Fault{Kind: disk.FreeSpace, Effect: crash.Delay, Completions: 8 * filesOpenMin})
	r.now += watermarkInterval / 2 // what was free is too old to go by
	var groups []*produced
	for _, l := range logs {
		r.log = l
		groups = append(groups, r.submit(batchOf(1, 1, 300<<10, 1)))
	}
	r.settle()
	for i, p := range groups {
		if err := p.Appends[0].Err; p.answered != 1 || err != nil {
			t.Errorf("log %d: answered %d times, %v", i, p.answered, err)
		}
	}
}

// Whoever has opened a file finds it open, also when others are closed for it and opened meanwhile.
func TestAnOpenedFileIsOpen(t *testing.T) {
	r, logs := fewFiles(t)
	s := r.step.shards[0]
	for _, l := range logs {
		s.start("open "+l.label, func(j *job) {
			if err := s.files.open(j, l.active); err != nil || !l.active.isOpen {
				t.Errorf("%v: opened, and open: %v; %v", l.id, l.active.isOpen, err)
			}
		})
	}
	r.settle()
}

// Space that was written through with zeros ahead reads and recovers like any other.
func TestPrewrittenSpace(t *testing.T) {
	r, d := crashRig(t, LogConfig{SegmentBytes: 64 << 10}, func(o *Options) { o.Prewrite = true })
	all := r.fill(200, 1000)
	r.expect(all, r.readAll(0))
	for seed := range uint64(5) {
		d = r.again(d, seed)
		r.expect(all, r.readAll(0))
		all = append(all, r.fill(10, 3000)...)
	}
}

// The first append after a clean start waits for a checkpoint with a higher
// limit, not for the clock, also when one is being written already (rule 9).
func TestFirstAppendAfterACleanStartDoesNotWaitForTheClock(t *testing.T) {
	r, d := crashRig(t, LogConfig{}, nil)
	r.fill(3, 1000)
	r.close()
	r.on(d.Kill(1))
	r.start()
	r.step.shards[0].checkpointer.wantCheckpoint(r.step.shards[0])
	for range 3 { // it is being written when the log opens
		if err := r.step.Turn(); err != nil {
			t.Fatal(err)
		}
	}
	r.open()
	r.fill(1, 1000) // settles without moving a clock
	if m := r.step.Metrics(); m.Checkpoints < 1 {
		t.Fatalf("%d checkpoints", m.Checkpoints)
	}
	r.close()
}

// A log that waits for a checkpoint which the disk refuses is told so: neither
// its producers nor a stop wait for the disk to change its mind.
func TestAppendThatWaitsForACheckpointHearsOfItsFailure(t *testing.T) {
	r, d := crashRig(t, LogConfig{}, nil)
	r.fill(3, 1000)
	r.close()
	d = d.Kill(1)
	r.on(d)
	r.start()
	r.open()
	d.AddFault(crash.Fault{Kind: disk.Open, Path: segment.CheckpointName(0) + segment.NewSuffix, Err: syscall.EIO})
	p := r.submit(batchOf(1, 1, 1000, 1))
	r.settle() // moves no clock
	if p.answered != 1 || !errors.Is(p.Appends[0].Err, ErrPoisoned) || !errors.Is(p.Appends[0].Err, syscall.EIO) {
		t.Fatalf("answered %d times, with %v", p.answered, p.Appends[0].Err)
	}
	_ = r.step.Close(context.Background()) // says that something was not saved, and ends
}

// A log that is as large as it may be writes over its own files, without waiting for the clock of
// retention: new files are slower to write to, and those that are thrown away cost the disk as much.
func TestALogUnderRetentionWritesOverItsOwnFiles(t *testing.T) {
	r, _ := crashRig(t, LogConfig{SegmentBytes: 64 << 10, RetentionBytes: 64 << 10, Delete: true}, nil)
	defer r.close()
	active, rolls := r.log.active, 0
	for rolls < 20 {
		r.fill(1, 5000)
		if r.log.active == active {
			continue
		}
		active = r.log.active
		if rolls++; rolls > 4 && !active.recycled {
			t.Errorf("segment %d is a new file", rolls)
		}
	}
}

// A checkpoint says up to where a start has to look in a reused file. When the log has gone on in the next segment, and the device is still
// flushing the one before, that is its end: a relaxed log has acknowledged all of it, and a kill is to take none.
func TestACheckpointReachesToTheEndOfACompleteSegment(t *testing.T) {
	config := LogConfig{SegmentBytes: 80 << 20, RetentionBytes: 1, RetentionMillis: -1, Delete: true, FileDeleteMillis: 1, FlushMessages: 1 << 40}
	r, d := crashRig(t, config, withoutJournal)
	for !r.log.active.recycled {
		r.fill(1, 1<<20)
	}
	d.AddFault(crash.Fault{Kind: disk.Flush, Path: "*/*.prepared", Effect: crash.Hang}) // as what the segments were opened
	d.AddFault(crash.Fault{Kind: disk.Flush, Path: "*/*.log", Effect: crash.Hang})
	for f := r.log.active; f == r.log.active; {
		if !r.acknowledged(1 << 20) {
			t.Fatalf("offset %d is not acknowledged", r.log.next.offset)
		}
	}
	checkpoints := r.step.Metrics().Checkpoints
	for r.step.Metrics().Checkpoints == checkpoints {
		r.now += time.Second
		r.turn()
	}
	next := r.log.next.offset
	r.killed(d, func([]byte) {})
	if got := r.log.next.offset; got != next {
		t.Errorf("the log ends at %d, and everything below %d was acknowledged", got, next)
	}
}

// turn lets the shard work while something may wait that has no end.
func (r *rig) turn() {
	r.Helper()
	for range 50 {
		if err := r.step.Turn(); err != nil {
			r.Fatal(err)
		}
	}
}

// acknowledged appends a batch of size bytes and says whether that has its answer by then.
func (r *rig) acknowledged(size int) bool {
	r.Helper()
	p := r.submit(batchOf(uint64(r.log.next.offset), 1, size, r.millis))
	r.turn()
	return p.answered > 0 && p.Appends[0].Err == nil
}

// A relaxed log writes as far as the checkpoint lets it, and no other can be written. A stop in order brings such a log not to rest, also when the
// shortage is over by then, and the next start has all that was acknowledged.
func TestAStopDuringAShortageForgetsNothing(t *testing.T) {
	config := LogConfig{SegmentBytes: 80 << 20, RetentionBytes: 1, RetentionMillis: -1, Delete: true, FileDeleteMillis: 1, FlushMessages: 1 << 40}
	r, d := crashRig(t, config, withoutJournal)
	for !r.log.active.recycled {
		r.fill(1, 1<<20)
	}
	r.pass(11 * time.Second) // the checkpoint names the file, and bounds what is written to it
	d.AddFault(crash.Fault{Kind: disk.Open, Path: segment.CheckpointName(0) + segment.NewSuffix, Err: syscall.EMFILE})
	next := r.log.next.offset
	for r.acknowledged(1 << 20) {
		next++
	}
	if !r.log.writes.limited {
		t.Fatal("no write waits for a checkpoint")
	}
	d.ClearFaults()
	r.close()
	r.on(d.Kill(1))
	r.start()
	r.open()
	if got := r.log.next.offset; got < next {
		t.Errorf("the log ends at %d, and everything below %d was acknowledged", got, next)
	}
}

// expectKeptForTwoHours checks, somewhat more than an hour after the last append, that a log which keeps its records for two still has all, and has none
// when they are over.
func (r *rig) expectKeptForTwoHours(all []record.Batch) {
	r.Helper()
	r.pass(30 * time.Minute)
	r.expect(all, r.readAll(r.log.Frontiers().Start))
	r.pass(4 * time.Hour)
	if f := r.log.Frontiers(); f.Start != f.Next {
		r.Errorf("the log still has [%d, %d)", f.Start, f.Next)
	}
}

// The broker's own clock is put right, by years, while it runs: what was appended before stays for retention.ms, also when the broker is restarted
// meanwhile, and goes after it.
func TestRetentionWhenTheClockIsPutRight(t *testing.T) {
	const hour, years = int64(time.Hour / time.Millisecond), 10 * 365 * 24 * int64(time.Hour/time.Millisecond)
	for name, wrong := range map[string]int64{"it was ahead": years, "it was behind": -years} {
		for _, restarts := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, restarts %t", name, restarts), func(t *testing.T) {
				r, d := crashRig(t, LogConfig{SegmentBytes: 32 << 10, FileDeleteMillis: 1, Delete: true, RetentionMillis: 2 * hour, SegmentMillis: hour}, nil)
				r.millis += wrong
				all := r.fill(100, 1000)
				r.pass(time.Minute)
				r.millis -= wrong
				r.pass(time.Hour)
				if restarts {
					r.again(d, 3)
				}
				r.expectKeptForTwoHours(all)
			})
		}
	}
}

// The broker's clock is ahead by years for a while, when history is copied to it or later. What was appended stays for retention.ms also when the broker
// is restarted after that: the old timestamps of the records say nothing about it.
func TestCopiedHistoryStaysWhenTheClockWasAhead(t *testing.T) {
	const hour, years = int64(time.Hour / time.Millisecond), 10 * 365 * 24 * int64(time.Hour/time.Millisecond)
	for _, later := range []bool{false, true} {
		t.Run(fmt.Sprintf("after the append %t", later), func(t *testing.T) {
			r, d := crashRig(t, LogConfig{SegmentBytes: 32 << 10, FileDeleteMillis: 1, Delete: true, RetentionMillis: 2 * hour, SegmentMillis: hour}, nil)
			written := r.millis - 10*hour
			if !later {
				r.millis += years
			}
			var all []record.Batch
			for i := range 100 {
				b := batchOf(uint64(i), 2, 1000, written)
				r.produce(b)
				all = append(all, append(record.Batch(nil), b...))
			}
			if later {
				r.millis += years
			}
			r.pass(10 * time.Minute)
			r.millis -= years
			r.pass(time.Hour)
			r.again(d, 3)
			r.expectKeptForTwoHours(all)
		})
	}
}
