package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
	"ringlog/record"
)

// TestOvertakenJobs hangs each disk operation of each job in turn, while a change of the log runs to its end and new
// records arrive. A change that has to wait for the operation releases it. Afterwards the log must have exactly the
// acknowledged records, also after a power cut, and must have reported no problem.
func TestOvertakenJobs(t *testing.T) {
	stored := newOvertakeStart(t)
	for _, job := range overtakenJobs {
		for _, change := range overtakingChanges {
			t.Run(job.name+"/"+change.name, func(t *testing.T) {
				for nth, more := 1, true; more; nth++ {
					more = false
					t.Run(fmt.Sprint(nth), func(t *testing.T) {
						r := stored.reopen(t)
						ended, hangs := r.hang(job, nth)
						more = hangs
						if hangs {
							r.overtake(change, ended)
						} else if nth == 1 {
							t.Fatal("the job did not use the disk")
						}
					})
				}
			})
		}
	}
}

const (
	// The log starts with three sealed segments and an active one. Each batch has one record.
	overtakeSegmentBytes = 96 << 10 // more than one piece of the scrubber
	overtakeValueBytes   = 11_000
	overtakeRecords      = 28
	overtakeSecond       = 8 // the base offset of the second segment
	// overtakeTicks is how long a change may wait before the hung operation is released.
	overtakeTicks = 150
)

// overtakenJob starts a job. The function that start returns reports whether the job has ended.
type overtakenJob struct {
	name    string
	prepare func(r *overtakeRig) // optional; its operations do not hang
	start   func(r *overtakeRig) (ended func() bool)
}

var overtakenJobs = []overtakenJob{
	{"scrub", nil, (*overtakeRig).startScrub},
	{"index load", nil, (*overtakeRig).startTimeLookup},
	{"index rebuild", (*overtakeRig).removeIndex, (*overtakeRig).startTimeLookup},
	{"cold read", nil, func(r *overtakeRig) func() bool { return r.startRead(overtakeSecond+4, &Read{}) }},
	{"cold read without index", (*overtakeRig).removeIndex, func(r *overtakeRig) func() bool { return r.startRead(overtakeSecond+4, &Read{}) }},
	{"upload", nil, func(r *overtakeRig) func() bool {
		return r.startRead(overtakeSecond+4, &Read{Aside: true, Background: true})
	}},
	{"read-ahead", func(r *overtakeRig) { r.await(r.startRead(overtakeSecond-3, &Read{})) },
		func(r *overtakeRig) func() bool { return r.startRead(overtakeSecond-2, &Read{}) }},
	{"damage search", nil, func(r *overtakeRig) func() bool {
		return r.startJob(func(j *job, l *Log) error {
			defer r.problems.Reset() // it warns that the segment is intact after all
			return l.findDamage(j, l.segments[1], overtakeSecond)
		})
	}},
	{"compaction", nil, (*overtakeRig).startCompaction},
	{"flush", func(r *overtakeRig) { r.append(2, 700) }, func(r *overtakeRig) func() bool {
		return r.startJob(func(j *job, l *Log) error { return l.saveAll(j) })
	}},
	{"file check", nil, func(r *overtakeRig) func() bool {
		s := r.log.shard
		s.fileCheck.expire(s)
		return func() bool { return !s.fileCheck.rotating }
	}},
}

type overtakingChange struct {
	name string
	run  func(r *overtakeRig)
}

var overtakingChanges = []overtakingChange{
	{"truncation in the segment", func(r *overtakeRig) { r.truncate(overtakeSecond + 2) }},
	{"truncation below the segment", func(r *overtakeRig) { r.truncate(2) }},
	{"reset", func(r *overtakeRig) {
		r.must(r.step.onLog(context.Background(), r.id, func(j *job, l *Log) error { return l.reset(j, Reset{Offset: 1000}) }))
		clear(r.values)
	}},
	{"compaction", func(r *overtakeRig) { r.await(r.startCompaction()) }},
	{"deletion of segments", func(r *overtakeRig) {
		r.must(r.step.AdvanceStart(context.Background(), r.id, 2*overtakeSecond))
		maps.DeleteFunc(r.values, func(offset int64, _ string) bool { return offset < 2*overtakeSecond })
		r.await(func() bool { return !r.log.retaining && r.log.recycling == 0 })
	}},
	{"deletion of the log", func(r *overtakeRig) {
		r.must(r.step.Delete(context.Background(), r.id))
		clear(r.values)
		r.id[1]++
		r.open()
	}},
	{"move to another shard", func(r *overtakeRig) { r.move(r.log, 1-r.log.shard.number) }},
	{"move to another disk", func(r *overtakeRig) {
		r.must(r.step.MoveToDisk(r.id, 1))
		r.await(func() bool { return len(r.step.mover.running) == 0 })
		if r.log.Disk() != 1 {
			r.Fatal("the log has not moved")
		}
	}},
}

// overtakeRig is one log on the first of two disks. The records at offsets 2n and 2n+1 have the same key, so compaction has
// work to do, and no truncation at an even offset brings an older value back.
type overtakeRig struct {
	*rig
	disks    [2]*crash.Disk
	values   map[int64]string // acknowledged, by offset
	problems bytes.Buffer     // warnings and errors that the engine has logged
	patience int              // ticks until the hung operation is released; 0 for never
}

// newOvertakeStart returns a closed rig whose disks have the log that each case starts with.
func newOvertakeStart(t *testing.T) *overtakeRig {
	r := &overtakeRig{rig: newRig(t), values: map[int64]string{}}
	r.config = LogConfig{SegmentBytes: overtakeSegmentBytes, IndexIntervalBytes: 1024, RetentionMillis: -1, FileDeleteMillis: 1, DirtyRatioMin: 0.01}
	r.boot(crash.New(crash.Options{Seed: 1}), crash.New(crash.Options{Seed: 2}))
	r.append(overtakeRecords, overtakeValueBytes)
	if r.log.Disk() != 0 || r.log.segments[1].BaseOffset != overtakeSecond {
		t.Fatalf("the log is on disk %d, and its second segment begins at %d", r.log.Disk(), r.log.segments[1].BaseOffset)
	}
	r.close()
	return r
}

func (r *overtakeRig) boot(first, second *crash.Disk) {
	r.disks = [2]*crash.Disk{first, second}
	r.tune = func(o *Options) {
		o.JournalBytes, o.ScrubBytesPerSecond, o.FileCheckInterval = JournalBytesMin, 1<<20, time.Hour
		for i, d := range r.disks {
			open := func() (disk.Disk, error) { return d.Sibling(), nil }
			o.Disks = append(o.Disks, DiskOptions{ID: DiskID{byte(i + 1)}, Directory: fmt.Sprint("disk", i), Shards: 2 - i, Open: open})
		}
	}
	r.start()
	r.step.drive = r.tick
	r.open()
	r.settle()
}

// reopen starts an engine on a copy of the rig's disks.
func (stored *overtakeRig) reopen(t *testing.T) *overtakeRig {
	r := &overtakeRig{values: maps.Clone(stored.values)}
	r.rig = &rig{TB: t, id: stored.id, millis: stored.millis, config: stored.config, tail: stored.tail, cold: stored.cold}
	r.logs = slog.New(slog.NewTextHandler(&r.problems, &slog.HandlerOptions{Level: slog.LevelWarn}))
	r.boot(stored.disks[0].Crash(1), stored.disks[1].Crash(1))
	t.Cleanup(func() { r.step.Abandon() })
	return r
}

// hang runs a job until its nth operation hangs, or to its end if it has fewer.
func (r *overtakeRig) hang(job overtakenJob, nth int) (ended func() bool, hangs bool) {
	if job.prepare != nil {
		job.prepare(r)
	}
	hung := r.disks[0].AddFault(crash.Fault{Nth: nth, Effect: crash.Hang})
	ended = job.start(r)
	r.await(func() bool { return hung.Fired() > 0 || ended() && r.step.Idle() })
	return ended, hung.Fired() > 0
}

// overtake makes the change, lets the job end, and checks the log.
func (r *overtakeRig) overtake(change overtakingChange, ended func() bool) {
	defer func() {
		if cause := recover(); cause != nil { // so that the other cases run
			r.Fatalf("panic: %v", cause)
		}
	}()
	r.patience = overtakeTicks
	change.run(r)
	r.append(4, 500) // they stay in the journal, so the segment lacks them
	r.disks[0].ClearFaults()
	r.await(func() bool { return ended() && r.step.Idle() })

	r.verifyFiles()
	r.verifyRecords()
	if r.problems.Len() > 0 {
		r.Fatalf("the engine logged:\n%s", &r.problems)
	}
	first, second := r.disks[0].Crash(1), r.disks[1].Crash(1)
	r.step.Abandon()
	r.boot(first, second)
	r.verifyRecords()
}

func (r *overtakeRig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// tick is one turn, a millisecond later.
func (r *overtakeRig) tick() error {
	r.now += time.Millisecond
	r.millis++
	r.patience--
	if r.patience == 0 {
		r.disks[0].ClearFaults()
	}
	if r.now > 10*time.Minute {
		r.Fatal("the engine is stuck")
	}
	return r.step.Turn()
}

func (r *overtakeRig) await(condition func() bool) {
	for !condition() {
		r.must(r.tick())
	}
}

func overtakeKey(offset int64) string { return fmt.Sprint("key ", offset/2) }

// append waits until count more records are acknowledged.
func (r *overtakeRig) append(count, valueBytes int) {
	for range count {
		offset := r.log.Frontiers().Next
		value := fmt.Sprint(offset, strings.Repeat(".", valueBytes))
		p := r.submit(keyed(r, overtakeKey(offset)+"="+value))
		r.await(func() bool { return p.answered > 0 })
		r.must(p.Appends[0].Err)
		r.values[offset] = value
	}
}

func (r *overtakeRig) truncate(offset int64) {
	r.must(r.step.Truncate(context.Background(), r.id, offset))
	maps.DeleteFunc(r.values, func(at int64, _ string) bool { return at >= offset })
}

// expectAnswerable fails unless err is nil, or what a request may get because of a change.
func (r *overtakeRig) expectAnswerable(err error) {
	if err != nil && !errors.Is(err, ErrOffsetOutOfRange) && !errors.Is(err, ErrUnknownLog) && !errors.Is(err, ErrClosed) {
		r.Errorf("the job failed: %v", err)
	}
}

func (r *overtakeRig) startJob(work func(j *job, l *Log) error) func() bool {
	l, ended := r.log, false
	done := func(err error) {
		r.expectAnswerable(err)
		ended = true
	}
	r.step.startOnLog(l, done, func(j *job) error { return work(j, l) })
	return func() bool { return ended }
}

func (r *overtakeRig) startScrub() func() bool {
	s := r.log.shard
	s.scrubber.expire(s)
	return func() bool { return !s.scrubber.running }
}

func (r *overtakeRig) startCompaction() func() bool {
	l := r.log
	l.config.Compact = true
	l.shard.cleaner.next()
	return func() bool { return !l.cleaning.running }
}

// startTimeLookup needs the index of the second segment.
func (r *overtakeRig) startTimeLookup() func() bool {
	first := r.log.segments[0]
	r.log.shard.indexes.forget(first)
	first.MaxTimestamp-- // all records have the same one
	millis := first.MaxTimestamp + 1
	return r.startJob(func(j *job, l *Log) error {
		offset, ok, err := l.timeHint(j, millis)
		if ok && (offset < l.start || offset >= l.next.offset) {
			r.Errorf("the time lookup returned offset %d of %v", offset, r.rig)
		}
		return err
	})
}

// startRead reads one batch.
func (r *overtakeRig) startRead(offset int64, read *Read) func() bool {
	ended := false
	read.BytesMax = overtakeValueBytes + 1000
	read.Parts = []ReadPart{{Log: r.log, Offset: offset, BytesMax: read.BytesMax}}
	read.Done = func(*Read) {
		r.expectAnswerable(read.Parts[0].Err)
		stale := func(batch record.Batch) bool {
			return batch.RecordCount() > 0 && !bytes.Contains(batch, []byte(r.values[batch.BaseOffset()]))
		}
		if slices.ContainsFunc(copyBatches(r.rig, &read.Parts[0]), stale) {
			r.Errorf("the read at %d returned a record that has been replaced", offset)
		}
		read.Release()
		ended = true
	}
	r.step.Read(read)
	return func() bool { return ended }
}

func (r *overtakeRig) removeIndex() {
	r.await(r.startJob(func(j *job, l *Log) error { return l.removeIndexFiles(j, l.segments[1]) }))
}

// verifyFiles checks that the job has left no index that is out of date, no temporary file and no descriptor.
func (r *overtakeRig) verifyFiles() {
	l := r.log
	r.await(r.startJob(func(j *job, l *Log) error {
		for _, f := range l.segments {
			if x := l.loadIndex(j, f); x != nil && (x.NextOffset > f.NextOffset || x.Position > f.Bytes) {
				r.Errorf("segment %d ends at offset %d, and its stored index at %d", f.BaseOffset, f.NextOffset, x.NextOffset)
			}
		}
		return nil
	}))
	for _, path := range r.disks[l.Disk()].List() {
		name, ours := strings.CutPrefix(path, r.path(""))
		isItsIndex := func(f *segmentFile) bool {
			return name == f.Name(segment.IndexSuffix) || name == f.Name(segment.TimeIndexSuffix)
		}
		isIndex := strings.Contains(name, segment.IndexSuffix) || strings.Contains(name, segment.TimeIndexSuffix)
		if ours && isIndex && !slices.ContainsFunc(l.segments, isItsIndex) {
			r.Errorf("%s is left behind", name)
		}
	}
	for _, s := range r.step.shards {
		for f := s.files.recent.oldest; f != nil; f = f.lruNext {
			if f.gone {
				r.Errorf("%s has left the log and is still open", f.name)
			}
		}
	}
}

func (r *overtakeRig) verifyRecords() {
	r.must(r.log.Failure())
	if ranges := r.log.Quarantined(); len(ranges) > 0 {
		r.Fatalf("intact records are quarantined: %v", ranges)
	}
	want := map[string]string{}
	for _, offset := range slices.Sorted(maps.Keys(r.values)) {
		want[overtakeKey(offset)] = r.values[offset]
	}
	if got, _ := r.table(); !maps.Equal(got, want) {
		r.Fatalf("the log has other records than were acknowledged: %d keys, want %d", len(got), len(want))
	}
}
