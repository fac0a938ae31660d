package engine

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
	"ringlog/record"
)

// rollUnsealed fills the log until its first segment is complete and has others behind it. None is sealed: no descriptor is left for an
// index. It returns all batches, and which one is the last of the first segment.
func (r *rig) rollUnsealed(d *crash.Disk, before []record.Batch, size int) (all []record.Batch, last int) {
	r.Helper()
	d.AddFault(crash.Fault{Kind: disk.Open, Path: "*/*.index.new", Err: syscall.EMFILE})
	all = before
	for len(r.log.segments) < 3 {
		all = append(all, r.fill(1, size)...)
	}
	all = append(all, r.fill(2, size)...)
	if r.log.segments[0].Sealed {
		r.Fatal("the first segment is sealed")
	}
	for all[last+1].BaseOffset() < r.log.segments[1].BaseOffset {
		last++
	}
	return all, last
}

// Scenario 8, in a segment that is complete and not sealed yet: its last batch has none behind it in its file, but the log has
// segments behind that one. A batch there that has changed costs itself, and none of those.
func TestDamageAtTheEndOfACompleteSegmentCostsNoMoreThanItself(t *testing.T) {
	for i, way := range []struct {
		name        string
		journal     int64
		before      int // so many small batches go by the journal first
		size        int
		pass        time.Duration
		quarantined int64
	}{
		{"without a journal", 0, 0, 1000, 0, 1},
		{"without a journal, below a checkpoint", 0, 0, 1000, 6 * time.Second, 1},
		{"in the journal, which still has it", 1 << 20, 0, 1000, 0, 0},
		{"in the journal once", 1 << 20, 0, 1000, 20 * time.Second, 1},
		{"beside the journal", 1 << 20, 0, 70_000, 0, 1},
		{"beside the journal, which has what came before", 1 << 20, 3, 70_000, 0, 1},
	} {
		for k, hit := range []struct {
			tells    string
			position int // in the batch
			bits     byte
		}{
			{"its records", 300, 0x10},
			{"its length", 10, 0x40},
			{"its magic", 16, 0x01},
			{"its base offset", 7, 0x80},
			{"its leader epoch", 15, 0x04},
		} {
			if skipsCombination(i, k) {
				continue
			}
			t.Run(way.name+", "+hit.tells, func(t *testing.T) {
				r, d := crashRig(t, LogConfig{SegmentBytes: 16 * int64(way.size)}, func(o *Options) { o.JournalBytes = way.journal })
				all, bad := r.rollUnsealed(d, r.fill(way.before, 100), way.size)
				r.pass(way.pass)
				d = d.Kill(1)
				r.step.Abandon()
				at := hit.position
				for _, b := range all[:bad] {
					at += len(b)
				}
				if err := d.Corrupt(r.path(segment.FileName(0, segment.LogSuffix)), int64(at), hit.bits); err != nil {
					t.Fatal(err)
				}
				for life := range 3 {
					r.on(d)
					r.start()
					r.open()
					if r.log.failed != nil {
						t.Fatalf("life %d: the log is fenced as a whole: %v", life, r.log.failed)
					}
					if got, want := r.log.Frontiers().Next, all[len(all)-1].LastOffset()+1; got != want {
						t.Fatalf("life %d: the log ends at %d, want %d", life, got, want)
					}
					if way.quarantined == 0 {
						r.expect(all, r.readAll(0))
					} else {
						r.expect(all[:bad], r.readTo(0, all[bad].BaseOffset()))
						if _, err := r.read(all[bad].BaseOffset(), 1<<20); !errors.Is(err, ErrCorrupt) {
							t.Fatalf("life %d: the damaged batch: %v", life, err)
						}
						r.expect(all[bad+1:], r.readAll(all[bad+1].BaseOffset()))
					}
					if m := r.step.Metrics(); m.DamagedRanges != way.quarantined {
						t.Fatalf("life %d: %d ranges are fenced, want %d", life, m.DamagedRanges, way.quarantined)
					}
					all = append(all, r.fill(3, way.size)...)
					d = d.Kill(1)
					r.step.Abandon()
				}
			})
		}
	}
}

// rollReused is rollUnsealed in a log whose files were segments before. It returns the first segment that is not sealed.
func (r *rig) rollReused(d *crash.Disk) (all []record.Batch, f *segmentFile) {
	r.Helper()
	for !r.log.active.recycled {
		r.fill(1, 1000)
		r.pass(time.Second)
	}
	d.AddFault(crash.Fault{Kind: disk.Open, Path: "*/*.index.new", Err: syscall.EMFILE})
	f = r.log.active
	for f == r.log.active {
		r.fill(1, 1000)
	}
	r.fill(2, 1000)
	return r.readAll(f.BaseOffset), f
}

// A torn write at the end of a complete segment: nobody was told of it or of what lies behind it, and the log says what it loses. In a reused
// file older bytes stand where it was torn.
func TestASegmentThatAPowerCutLeftWithoutItsEndIsTheLast(t *testing.T) {
	for _, reused := range []bool{false, true} {
		t.Run(fmt.Sprintf("reused %t", reused), func(t *testing.T) {
			config := LogConfig{SegmentBytes: 16 << 10, RetentionBytes: 40 << 10, RetentionMillis: -1, Delete: true, FileDeleteMillis: 1}
			var kept []TornTail
			var full error
			r, d := crashRig(t, config, func(o *Options) {
				o.JournalBytes, o.RetentionInterval = 0, time.Second
				o.KeepTail = func(tail TornTail) error {
					if tail.Limit <= tail.Position {
						t.Errorf("an empty range: %+v", tail)
					}
					kept = append(kept, tail)
					return full
				}
			})
			var all []record.Batch
			var f *segmentFile
			if reused {
				all, f = r.rollReused(d)
			} else {
				all, _ = r.rollUnsealed(d, nil, 1000)
				f = r.log.segments[0]
			}
			torn := 0
			for all[torn+1].BaseOffset() < r.log.segments[r.log.segmentAt(f.BaseOffset)+1].BaseOffset {
				torn++
			}
			next, name := r.log.next.offset, f.path()
			d = d.Kill(1)
			r.step.Abandon()
			content, err := d.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			at := (f.Bytes - 1) / disk.SectorBytes * disk.SectorBytes // the last sector that has some of it
			clear(content[at : at+disk.SectorBytes])
			if reused {
				copy(content[at:at+disk.SectorBytes], rawBatch(1, 1, disk.SectorBytes, 1))
			}
			if err := d.WriteFile(name, content); err != nil {
				t.Fatal(err)
			}
			var said bytes.Buffer
			r.logs = slog.New(slog.NewTextHandler(&said, nil))
			r.on(d)
			full = syscall.ENOSPC
			r.start()
			if err := r.tryOpen(); !errors.Is(err, full) {
				t.Fatalf("without room for the tail: %v", err)
			}
			kept, full = nil, nil
			r.open()
			r.expect(all[:torn], r.readAll(f.BaseOffset))
			if len(kept) == 0 || kept[0].Offset != all[torn].BaseOffset() || len(kept[0].Files) < 2 || kept[0].Files[0] != f.name {
				t.Errorf("the tails to keep are %+v", kept)
			}
			if cut := fmt.Sprintf("from=%d to=%d", all[torn].BaseOffset(), next-1); !strings.Contains(said.String(), cut) {
				t.Errorf("it says %q, want %q", said.String(), cut)
			}
			if m := r.step.Metrics(); m.DamagedRanges != 0 || m.PoisonedLogs != 0 {
				t.Errorf("%d ranges are fenced, %d logs poisoned", m.DamagedRanges, m.PoisonedLogs)
			}
		})
	}
}

// The index of a complete segment is written when all of it is durable, a moment before the manifest calls it sealed. A start in between
// knows damage by it, in a reused file as well.
func TestAnIndexVouchesForItsSegment(t *testing.T) {
	config := LogConfig{SegmentBytes: 16 << 10, RetentionBytes: 40 << 10, RetentionMillis: -1, Delete: true, FileDeleteMillis: 1}
	r, d := crashRig(t, config, func(o *Options) { o.JournalBytes, o.RetentionInterval = 0, time.Second })
	all, f := r.rollReused(d)
	bad := 0
	for all[bad+1].BaseOffset() < r.log.segments[r.log.segmentAt(f.BaseOffset)+1].BaseOffset {
		bad++
	}
	d.ClearFaults()
	d.AddFault(crash.Fault{Kind: disk.Open, Path: "*/log.meta.new", Err: syscall.EMFILE})
	r.pass(2 * time.Second)
	d = d.Kill(1)
	r.step.Abandon()
	if f.Sealed {
		t.Fatal("the segment is sealed")
	}
	if err := d.Corrupt(r.path(f.Name(segment.LogSuffix)), f.Bytes-100, 1); err != nil {
		t.Fatal(err)
	}
	r.on(d)
	r.start()
	r.open()
	r.expect(all[:bad], r.readTo(f.BaseOffset, all[bad].BaseOffset()))
	if _, err := r.read(all[bad].BaseOffset(), 1<<20); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("the damaged batch: %v", err)
	}
	r.expect(all[bad+1:], r.readAll(all[bad+1].BaseOffset()))
}

// A write waits for a checkpoint that lets it go so far, and the log may go on in the next segment meanwhile. A kill leaves a complete
// segment then whose end was never written: in a reused file older batches are there.
func TestASegmentWhoseEndWasNeverWrittenIsTheLast(t *testing.T) {
	config := LogConfig{SegmentBytes: 16 << 10, RetentionBytes: 40 << 10, RetentionMillis: -1, Delete: true, FileDeleteMillis: 1}
	r, d := crashRig(t, config, func(o *Options) { o.JournalBytes, o.RetentionInterval = 0, time.Second })
	for !r.log.active.recycled {
		r.fill(1, 1000)
		r.pass(time.Second)
	}
	r.fill(1, 1000)
	start := r.log.active.BaseOffset
	all := r.readAll(start)
	r.close()
	d = d.Kill(1)
	r.on(d)
	r.start()
	r.open()
	d.AddFault(crash.Fault{Kind: disk.Open, Path: segment.CheckpointName(0) + segment.NewSuffix, Err: syscall.EMFILE})
	for r.log.active.BaseOffset == start {
		r.submit(batchOf(1, 1, 1000, 1))
		r.settle()
	}
	d = d.Kill(1)
	r.step.Abandon()
	r.on(d)
	r.start()
	r.open()
	r.expect(all, r.readAll(start)[:len(all)]) // its last block may have had room for another one
	if m := r.step.Metrics(); r.log.active.BaseOffset != start || m.DamagedRanges != 0 || m.PoisonedLogs != 0 {
		t.Errorf("the last segment begins at %d, %d ranges are fenced, %d logs poisoned", r.log.active.BaseOffset, m.DamagedRanges, m.PoisonedLogs)
	}
}
