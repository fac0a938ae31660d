package engine

import (
	"bytes"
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
	"ringlog/engine/readcache"
	"ringlog/engine/segment"
	"ringlog/record"
)

const (
	// The log starts with three sealed segments and an active one. Each batch has one record.
	overtakeSegmentBytes = 96 << 10 // more than one piece of the scrubber
	overtakeValueBytes   = 11_000
	overtakeRecords      = 28
	overtakeSecond       = 8 // the base offset of the second segment
	overtakeDamaged      = 9 // the offset that repairs work on
	// overtakeTicks is how long a change may wait before the hung operation is released.
	overtakeTicks = 150
	// overtakeMark is added to the replica's count of batches in the newest snapshot. A replay from an earlier offset loses it.
	overtakeMark = 1 << 20
)

// overtakeRig is one log on the first of two disks. The records at offsets 2n and 2n+1 have the same key, so compaction has
// work to do, and no truncation at an even offset brings an older value back.
type overtakeRig struct {
	*rig
	disks    [2]*crash.Disk
	cache    *readcache.Cache // may be nil
	original []record.Batch   // that the log starts with
	problems bytes.Buffer     // warnings and errors that the engine has logged
	response *Read            // see giveUpResponse

	values       map[int64]string // by offset; no value is a part of another one
	deletedBelow int64            // the highest start offset that was asked for
	corrupted    []int64          // offsets
	damaged      bool             // a batch was corrupted or discarded, so the engine may report that

	hung     *crash.Fault
	onHang   func() // runs once, between two turns
	patience int    // ticks until the hung operation is released; 0 for never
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
	r.original = r.readAll(0)
	r.alone.batches += overtakeMark
	r.save()
	r.close()
	return r
}

func (r *overtakeRig) boot(first, second *crash.Disk) {
	r.disks = [2]*crash.Disk{first, second}
	r.tune = func(o *Options) {
		o.JournalBytes, o.ScrubBytesPerSecond = JournalBytesMin, 1<<20
		o.FileCheckInterval, o.Cache = time.Hour, r.cache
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
	r := &overtakeRig{values: maps.Clone(stored.values), original: stored.original, cache: stored.cache}
	r.rig = &rig{TB: t, id: stored.id, millis: stored.millis, config: stored.config, tail: stored.tail, cold: stored.cold}
	r.logs = slog.New(slog.NewTextHandler(&r.problems, &slog.HandlerOptions{Level: slog.LevelWarn}))
	r.boot(stored.disks[0].Crash(1), stored.disks[1].Crash(1))
	t.Cleanup(func() { r.step.Abandon() })
	return r
}

// overtake runs a job to its end, and calls change while its nth operation hangs, if it has so many.
func (r *overtakeRig) overtake(job overtakenJob, nth int, change func()) {
	if job.prepare != nil {
		job.prepare(r)
		r.await(r.step.Idle)
	}
	r.hung = r.disks[job.disk].AddFault(crash.Fault{Nth: nth, Effect: crash.Hang})
	r.onHang = func() {
		r.patience = overtakeTicks
		change()
		if !job.holdsAppends {
			r.append(4, 500) // they stay in the journal, so the segment lacks them
		}
		r.release()
	}
	job.run(r)
	r.await(r.step.Idle)
	r.release()
}

func (r *overtakeRig) release() {
	for _, d := range r.disks {
		d.ClearFaults()
	}
}

// tick is one turn, a millisecond later.
func (r *overtakeRig) tick() error {
	r.now += time.Millisecond
	r.millis++
	r.patience--
	if r.patience == 0 {
		r.release()
	}
	if r.now > 2*time.Minute {
		r.Fatal("the engine is stuck")
	}
	err := r.step.Turn()
	if onHang := r.onHang; onHang != nil && r.hung.Fired() > 0 {
		r.onHang = nil
		onHang()
	}
	return err
}

func (r *overtakeRig) await(condition func() bool) {
	unchecked := condition
	condition = func() bool {
		r.checkLogs()
		return unchecked()
	}
	for !condition() {
		r.must(r.tick())
	}
}

func (r *overtakeRig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// expectAnswerable fails unless err is nil, or what a request may get because of a change.
func (r *overtakeRig) expectAnswerable(err error) {
	r.Helper()
	for _, expected := range []error{nil, ErrOffsetOutOfRange, ErrUnknownLog, ErrClosed, ErrRepairInterrupted} {
		if errors.Is(err, expected) {
			return
		}
	}
	if !r.damaged || !errors.Is(err, ErrCorrupt) {
		r.Errorf("the request failed: %v", err)
	}
}

func (r *overtakeRig) runJob(work func(j *job, l *Log) error) {
	r.expectAnswerable(r.step.onLog(r.Context(), r.id, work))
}

func overtakeKey(offset int64) string { return fmt.Sprint("key ", offset/2) }

func hasOffset(offset int64) func(record.Batch) bool {
	return func(batch record.Batch) bool { return batch.BaseOffset() == offset }
}

// append waits until count more records are acknowledged.
func (r *overtakeRig) append(count, valueBytes int) {
	for range count {
		offset := r.log.Frontiers().Next
		r.values[offset] = fmt.Sprintf("<%d%s>", offset, strings.Repeat(".", valueBytes))
		p := r.submit(keyed(r, overtakeKey(offset)+"="+r.values[offset]))
		r.await(func() bool { return p.answered > 0 })
		r.must(p.Appends[0].Err)
	}
}

// readInto reads one batch, which must be the one that the log has when the read is answered.
func (r *overtakeRig) readInto(offset int64, read *Read) {
	ended := false
	read.BytesMax = overtakeValueBytes + 1000
	read.Parts = []ReadPart{{Log: r.log, Offset: offset, BytesMax: read.BytesMax}}
	read.Done = func(*Read) {
		r.expectAnswerable(read.Parts[0].Err)
		for _, batch := range copyBatches(r.rig, &read.Parts[0]) {
			value, exists := r.values[batch.BaseOffset()]
			if batch.RecordCount() > 0 && (!exists || !bytes.Contains(batch, []byte(value))) {
				r.Errorf("the read at %d returned a record that has been removed", offset)
			}
		}
		ended = true
	}
	r.step.Read(read)
	r.await(func() bool { return ended })
}

func (r *overtakeRig) readOne(offset int64, read *Read) {
	r.readInto(offset, read)
	read.Release()
}

// corrupt changes a byte of a stored record, unless that has been done or the record is gone.
func (r *overtakeRig) corrupt(offset int64) {
	d, path := r.disks[r.log.Disk()], r.log.segmentOf(offset).path()
	content, _ := d.ReadFile(path) // a move may have renamed it
	if at := bytes.Index(content, []byte(r.values[offset])); at >= 0 && offset >= r.deletedBelow {
		r.must(d.Corrupt(path, int64(at)+100, 1))
		r.corrupted, r.damaged = append(r.corrupted, offset), true
	}
}

// detect reads a record from the disk.
func (r *overtakeRig) detect(offset int64) {
	r.runJob(func(_ *job, l *Log) error {
		l.invalidateCold()
		return nil
	})
	r.readOne(offset, &Read{})
}

// repair patches what is quarantined, which must be no intact record.
func (r *overtakeRig) repair() error {
	id := r.id
	defects, err := r.step.Narrow(r.Context(), id, false)
	if err != nil {
		return err
	}
	for _, d := range defects {
		isCorrupt := d.Header != nil && slices.ContainsFunc(r.corrupted, func(at int64) bool { return d.From <= at && at < d.To })
		isDiscarded := slices.Contains(r.log.Discarded(), d.OffsetRange) || d.OffsetRange == OffsetRange{overtakeDamaged, overtakeDamaged + 1}
		if !isCorrupt && !isDiscarded {
			r.Errorf("intact records are quarantined: %v", d.OffsetRange)
		}
	}
	_, err = r.step.Patch(r.Context(), id, copyOf(r.original, 0))
	return err
}

// verify checks the log, before and after a power cut.
func (r *overtakeRig) verify() {
	if r.damaged {
		for _, offset := range r.corrupted {
			r.detect(offset)
		}
		r.must(r.repair())
		r.await(r.step.Idle)
	}
	r.verifyIndexes()
	r.await(func() bool { return r.step.Idle() && !r.log.held(holdRewrite) })
	r.verifyFiles()
	r.verifyRecords()
	for line := range strings.Lines(r.problems.String()) {
		if !r.damaged || !strings.Contains(line, "quarantined") && !strings.Contains(line, "corrupt") {
			r.Errorf("the engine logged: %s", line)
		}
	}
	marked := r.alone.batches >= overtakeMark
	first, second := r.disks[0].Crash(1), r.disks[1].Crash(1)
	r.step.Abandon()
	r.boot(first, second)
	r.verifyRecords()
	if !marked && r.alone.batches >= overtakeMark {
		r.Error("a snapshot that was removed has returned")
	}
}

func (r *overtakeRig) verifyIndexes() {
	r.runJob(func(j *job, l *Log) error {
		for _, f := range l.segments {
			if x := l.loadIndex(j, f); x != nil && (x.NextOffset > f.NextOffset || x.Position > f.Bytes) {
				r.Errorf("segment %d ends at offset %d, and its stored index at %d", f.BaseOffset, f.NextOffset, x.NextOffset)
			}
		}
		return nil
	})
}

// verifyFiles checks that the job has left no side file that is out of date, no temporary file and no descriptor.
func (r *overtakeRig) verifyFiles() {
	l := r.log
	var known []string
	for _, f := range l.segments {
		known = append(known, f.name, f.Name(segment.IndexSuffix), f.Name(segment.TimeIndexSuffix))
	}
	for _, offset := range l.side.snapshots {
		if offset <= l.next.offset {
			known = append(known, segment.FileName(offset, segment.SnapshotSuffix))
		}
	}
	for _, path := range r.disks[l.Disk()].List() {
		name, ours := strings.CutPrefix(path, r.path(""))
		hasKind := func(suffix string) bool { return strings.Contains(name, suffix) }
		kinds := []string{segment.LogSuffix, segment.IndexSuffix, segment.TimeIndexSuffix, segment.SnapshotSuffix}
		if ours && slices.ContainsFunc(kinds, hasKind) && !slices.Contains(known, name) {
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
		if offset >= min(r.deletedBelow, r.log.start) {
			want[overtakeKey(offset)] = r.values[offset]
		}
	}
	if got, _ := r.table(); !maps.Equal(got, want) {
		r.Fatalf("the log has other records than were acknowledged: %d keys, want %d", len(got), len(want))
	}
}
