package engine

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

// plainRig has a plain log and a commit journal, as package store does.
func plainRig(t *testing.T, segmentBytes int64) (*rig, *crash.Disk) {
	r, d := newRig(t), crash.New(crash.Options{Seed: 1})
	r.plain, r.config = true, LogConfig{SegmentBytes: segmentBytes}
	r.tune = func(o *Options) { o.JournalBytes = JournalBytesMin }
	r.on(d)
	r.start()
	r.open()
	return r, d
}

func TestResetOfAPlainLogIsAtomic(t *testing.T) {
	for _, offset := range []int64{0, 10, 13, 30, 100} { // below it, at a segment's base, inside a batch, at its end, above it
		t.Run(fmt.Sprint(offset), func(t *testing.T) {
			for step, ended := 1, false; !ended; step += testenv.Volume(2, 1) {
				r, d := plainRig(t, 8<<10)
				if err := r.step.ResetPlain(t.Context(), r.id, 10); err != nil {
					t.Fatal(err)
				}
				want := r.fill(10, 1000)
				d.CrashAt(d.Steps() + step)
				err := r.step.ResetPlain(t.Context(), r.id, offset)
				if ended = err == nil; !ended && !d.Crashed() {
					t.Fatal(err)
				}
				d = r.again(d, uint64(step))
				start := int64(10)
				if ended || r.log.start == r.log.next.offset {
					start, want = offset, nil
				}
				if r.log.failed != nil || r.log.start != start {
					t.Fatalf("after step %d the log starts at %d, want %d: %v", step, r.log.start, start, r.log.failed)
				}
				want = append(want, r.fill(1, 1000)...)
				r.again(d, uint64(step))
				r.expect(want, r.readAll(start))
				r.step.Abandon()
			}
		})
	}
}

func TestAcceptEndIsFinishedFromAnyStep(t *testing.T) {
	for name, damage := range map[string]func(content []byte, end int) []byte{
		"shortened": func(content []byte, end int) []byte { return content[:end-10] },
		"corrupt":   func(content []byte, end int) []byte { content[end-10]++; return content },
	} {
		t.Run(name, func(t *testing.T) {
			for step, ended := 1, false; !ended; step += testenv.Volume(2, 1) {
				r, d := plainRig(t, 1<<20)
				all := r.fill(10, 1000)
				path, end := r.path(segment.FileName(0, segment.LogSuffix)), int(r.log.next.position)
				r.close()
				d = d.Crash(1)
				content, err := d.ReadFile(path)
				if err := errors.Join(err, d.WriteFile(path, damage(content, end))); err != nil {
					t.Fatal(err)
				}
				saved := false
				r.tune = func(o *Options) {
					o.JournalBytes = JournalBytesMin
					o.KeepTail = func(tail TornTail) error {
						saved = saved || tail.Accepted && tail.Offset == 18 && tail.Position == int64(end-len(all[9]))
						return nil
					}
				}
				accept := func() (err error) {
					r.log, err = r.step.AcceptEnd(t.Context(), LogSpec{ID: r.id, Config: r.config, Replica: new(aloneReplica), Plain: true})
					return err
				}
				d = r.again(d, 1)
				d.CrashAt(d.Steps() + step)
				if ended = accept() == nil; !ended && !d.Crashed() {
					t.Fatal(accept())
				}
				d = r.again(d, uint64(step))
				if !ended {
					if err := accept(); err != nil {
						t.Fatalf("after step %d: %v", step, err)
					}
					r.again(d, uint64(step))
				}
				if r.log.failed != nil || !saved {
					t.Fatalf("after step %d, saved is %t: %v", step, saved, r.log.failed)
				}
				r.expect(append(all[:9], r.fill(1, 10)...), r.readAll(0))
				r.step.Abandon()
			}
		})
	}
}

// readCounter counts the bytes that are requested from a disk.
type readCounter struct {
	disk.Disk
	bytes *int
}

func (c readCounter) Submit(op *disk.Operation) {
	if op.Kind == disk.Read {
		*c.bytes += len(op.Buffer)
	}
	c.Disk.Submit(op)
}

func TestTruncationOfAPlainLogReadsLittle(t *testing.T) {
	r, d := plainRig(t, 1<<20)
	var all []record.Batch
	for range 450 {
		r.millis++
		all = append(all, r.fill(1, 4000)...)
	}
	r.close()
	var read int
	r.opened = func() (disk.Disk, error) { return readCounter{d.Crash(1), &read}, nil }
	r.start()
	r.open()
	for _, offset := range []int64{899, 896, 400, 399} { // in the active segment, and then in a sealed one
		read = 0
		if err := r.step.Truncate(t.Context(), r.id, offset); err != nil || read > 256<<10 {
			t.Errorf("the truncation at %d has read %d bytes: %v", offset, read, err)
		}
		r.expect(all[:offset/2], r.readAll(0))
	}
}

func TestRewriteAfterAResetTakesAnotherFile(t *testing.T) {
	r, d := plainRig(t, 16<<20)
	r.config.FreeTrimmed, r.config.Delete = true, true
	if err := errors.Join(r.step.Configure(t.Context(), r.id, r.config), r.step.ResetPlain(t.Context(), r.id, 0)); err != nil {
		t.Fatal(err)
	}
	all, name := r.fill(40, 100_000), r.log.active.name
	if err := r.step.AdvanceStart(t.Context(), r.id, 78); err != nil {
		t.Fatal(err)
	}
	for range 10 {
		r.log.startRetention()
		r.pass(time.Minute)
	}
	if f := r.log.segments[0]; f.name == name || f.Bytes > 1<<20 {
		t.Errorf("the first segment is %s, with %d bytes", f.name, f.Bytes)
	}
	r.again(d, 1)
	r.expect(all[39:], r.readAll(78))
}

func TestResetUsesTheReserveForItsSegment(t *testing.T) {
	r, d := plainRig(t, 1<<20)
	r.fill(1, 100)
	d.AddFault(crash.Fault{Kind: disk.Open, Path: r.path(segment.FileName(100, segment.LogSuffix)), Nth: 1, Err: errNoSpaceOnDevice})
	if err := r.step.ResetPlain(t.Context(), r.id, 100); err != nil || r.log.shard.reserve.given != 1 {
		t.Fatalf("the reserve was released %d times: %v", r.log.shard.reserve.given, err)
	}
	r.again(d, 1)
	r.expect(r.fill(1, 100), r.readAll(100))
}

func TestRebuiltManifestStartsAfterFreedRecords(t *testing.T) {
	r, d, want := drainedRig(t, 2)
	r.pass(2 * plan.QuietAfter)
	if err := r.step.Truncate(t.Context(), r.id, want[1].BaseOffset()); err != nil { // so that log.meta.new does not give the start
		t.Fatal(err)
	}
	r.close()
	d = d.Crash(1)
	if err := d.WriteFile(r.path(segment.ManifestName), []byte("corrupt")); err != nil {
		t.Fatal(err)
	}
	r.on(d)
	r.start()
	l, err := r.step.AcceptEnd(t.Context(), LogSpec{ID: r.id, Config: r.config, Replica: new(aloneReplica), Plain: true})
	if err != nil {
		t.Fatal(err)
	}
	if l.start != want[0].BaseOffset() {
		t.Errorf("the log starts at %d, and its first record is at %d", l.start, want[0].BaseOffset())
	}
}

// After a restart, only the manifest knows a corrupt range until a background job has read it again.
func TestAcceptEndRemovesACorruptEndThatIsOnlyRemembered(t *testing.T) {
	r, d := plainRig(t, 1<<20)
	all := r.fill(3, 1000)
	d = r.rest(d)
	last, position := all[2].BaseOffset(), int64(len(all[0])+len(all[1]))
	if err := d.Corrupt(r.path(segment.FileName(0, segment.LogSuffix)), position+300, 0x04); err != nil {
		t.Fatal(err)
	}
	if err := r.step.onLog(t.Context(), r.id, func(j *job, l *Log) error { return l.checkLastBatch(j) }); err != nil {
		t.Fatal(err)
	}
	if defects, err := r.step.Narrow(t.Context(), r.id, true); err != nil || len(defects) != 1 { // seals the segment
		t.Fatalf("defects %+v: %v", defects, err)
	}
	r.log.memory.corruptRanges, r.log.corruptRanges = r.log.corruptRangesFound(), nil
	r.log.noteCorruptRanges()

	l, err := r.step.AcceptEnd(t.Context(), LogSpec{ID: r.id, Config: r.config, Replica: new(aloneReplica), Plain: true})
	if err != nil {
		t.Fatal(err)
	}
	if end := l.Frontiers().Next; end != last {
		t.Fatalf("the log ends at %d, and its corrupt batch begins at %d", end, last)
	}
	r.expect(all[:2], r.readAll(0))
}

// AcceptEnd narrows only what is quarantined. A range that came later could join the corrupt end, with its intact batches.
func TestLastBatchCheckQuarantinesRememberedRangesBeforeACorruptEnd(t *testing.T) {
	r, d := plainRig(t, 8<<10)
	r.fill(12, 1000)
	d = r.rest(d)
	if err := d.Corrupt(r.path(segment.FileName(0, segment.LogSuffix)), 300, 0x04); err != nil {
		t.Fatal(err)
	}
	if _, err := r.read(0, 1<<20); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("the damaged batch: %v", err)
	}
	r.settle()
	err := r.step.onLog(t.Context(), r.id, func(j *job, l *Log) error {
		l.memory.corruptRanges, l.corruptRanges = l.corruptRangesFound(), nil
		last := l.segments[l.segmentAt(l.next.offset-1)]
		_ = l.noteCorruptRange(last, mark{offset: last.BaseOffset}, l.next, errRemembered)
		return l.checkLastBatch(j)
	})
	if got := r.log.Quarantined(); err != nil || got[0].From != 0 {
		t.Fatalf("quarantined %v: %v", got, err)
	}
}
