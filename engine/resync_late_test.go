package engine

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
	"ringlog/record"
)

// killed ends the engine as kill -9 does, spoils the segment that it wrote to, and opens engine and log again.
func (r *rig) killed(d *crash.Disk, spoil func(content []byte)) *crash.Disk {
	r.Helper()
	after := d.Kill(1)
	r.step.Abandon()
	name := r.path(segment.FileName(r.log.active.BaseOffset, segment.LogSuffix))
	content, err := after.ReadFile(name)
	if err != nil {
		r.Fatal(err)
	}
	spoil(content)
	if err := after.WriteFile(name, content); err != nil {
		r.Fatal(err)
	}
	r.on(after)
	r.start()
	r.open()
	return after
}

func withoutJournal(o *Options) { o.JournalBytes = 0 }

// Scenario 8, behind the last checkpoint: without a journal nothing but the segment itself tells how much was acknowledged since. A
// batch there that was written whole and has changed costs itself, and none of those behind it.
func TestDamageBehindTheCheckpointCostsNoMoreThanItself(t *testing.T) {
	for _, test := range []struct {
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
		t.Run(test.tells, func(t *testing.T) {
			r, d := crashRig(t, LogConfig{}, withoutJournal)
			all := r.fill(40, 1000)
			const bad = 17
			flip := func(content []byte) { content[bad*len(all[0])+test.position] ^= test.bits }
			for life := range 3 {
				d = r.killed(d, flip)
				flip = func([]byte) {}
				r.expectOneDamaged(all, bad, life)
				if m := r.step.Metrics(); m.DamagedRanges != 1 {
					t.Fatalf("life %d: %d ranges are fenced", life, m.DamagedRanges)
				}
				all = append(all, r.fill(3, 1000)...)
			}
		})
	}
}

// expectOneDamaged checks that of all batches the one that is bad is fenced, in this life of the log, and no other.
func (r *rig) expectOneDamaged(all []record.Batch, bad, life int) {
	r.Helper()
	if r.log.failed != nil {
		r.Fatalf("life %d: the log is fenced as a whole: %v", life, r.log.failed)
	}
	r.expect(all[:bad], r.readTo(0, all[bad].BaseOffset()))
	if _, err := r.read(all[bad].BaseOffset(), 1<<20); !errors.Is(err, ErrCorrupt) {
		r.Fatalf("life %d: the damaged batch: %v", life, err)
	}
	r.expect(all[bad+1:], r.readAll(all[bad+1].BaseOffset()))
}

// Rule 5: writes overtake each other, so a power cut may leave whole batches behind one that never arrived. Nobody was told of any of
// them, and no reader is to stop there for ever.
func TestAHoleThatAPowerCutLeftIsTheEnd(t *testing.T) {
	for _, test := range []struct {
		tells    string
		begun    bool // there is a header that tells of what is lost
		from, to func(batch int64) int64
	}{
		{"one sector", true, func(at int64) int64 { return (at/disk.SectorBytes + 1) * disk.SectorBytes }, func(at int64) int64 { return (at/disk.SectorBytes + 2) * disk.SectorBytes }},
		{"its begin", false, func(at int64) int64 { return at }, func(at int64) int64 { return (at/disk.SectorBytes + 1) * disk.SectorBytes }},
	} {
		t.Run(test.tells, func(t *testing.T) {
			r, d := crashRig(t, LogConfig{}, withoutJournal)
			all := r.fill(40, 2000)
			const torn = 17
			at := int64(torn * len(all[0]))
			var said bytes.Buffer
			r.logs = slog.New(slog.NewTextHandler(&said, nil))
			d = r.killed(d, func(content []byte) { clear(content[test.from(at):test.to(at)]) })
			if cut := fmt.Sprintf("bytes=%d from=%d to=%d", (len(all)-torn)*len(all[0]), all[torn].BaseOffset(), all[len(all)-1].LastOffset()); strings.Contains(said.String(), cut) != test.begun {
				t.Errorf("it says %q, want %q: %t", said.String(), cut, test.begun)
			}
			all = append(all[:torn:torn], r.fill(3, 2000)...)
			r.killed(d, func([]byte) {})
			r.expect(all, r.readAll(0))
			if m := r.step.Metrics(); m.DamagedRanges != 0 || m.PoisonedLogs != 0 {
				t.Errorf("%d ranges are fenced, %d logs poisoned", m.DamagedRanges, m.PoisonedLogs)
			}
		})
	}
}

// The next batch is still intact if the unwritten sector has only the leading zeros of its offset.
func TestUnwrittenLastSectorOfABatchEndsTheLog(t *testing.T) {
	tested := 0
	for size := 1000; size < 1000+disk.SectorBytes; size++ {
		batch := batchOf(1, 1, size, 1_700_000_000_000)
		shared := -len(batch) & (disk.SectorBytes - 1)
		if shared > 9 {
			continue
		}
		tested++
		r, d := crashRig(t, LogConfig{}, withoutJournal)
		r.produce(batch)
		r.fill(2, 1000)
		end := len(batch) + shared
		r.killed(d, func(content []byte) { clear(content[end-disk.SectorBytes : end]) })
		if q := r.log.Quarantined(); len(q) > 0 || r.log.next.offset != 0 {
			t.Errorf("%d bytes of the next batch in the sector: end %d, quarantined %v", shared, r.log.next.offset, q)
		}
		r.close()
	}
	if tested != 10 {
		t.Errorf("%d alignments were tested", tested)
	}
}

// Records may hold copies of batches. When the batch around one is torn or damaged, the copy is whole, with unused space behind, and still nothing that was
// appended.
func TestACopyInABatchThatIsNotWholeIsNoPartOfTheLog(t *testing.T) {
	for _, test := range []struct {
		tells string
		spoil func(behind []byte) // what follows the copy in the batch
	}{
		{"torn", func(behind []byte) { clear(behind[disk.SectorBytes:]) }},
		{"damaged", func(behind []byte) { behind[700] ^= 0x11 }},
	} {
		t.Run(test.tells, func(t *testing.T) {
			r, d := crashRig(t, LogConfig{}, withoutJournal)
			all := r.fill(5, 1000)
			inner, outer := batchOf(1, 2, 500, r.millis), batchOf(2, 2, 1500, r.millis)
			inner.SetBaseOffset(r.log.next.offset + 10)
			inner.SetLeaderEpoch(all[0].LeaderEpoch())
			copy(outer[record.HeaderBytes+100:], inner)
			outer.UpdateCRC()
			r.produce(outer)
			begin := 5 * len(all[0])
			r.killed(d, func(content []byte) {
				test.spoil(content[begin+record.HeaderBytes+100+len(inner) : begin+len(outer)])
			})
			r.expect(all, r.readAll(0))
			if m := r.step.Metrics(); m.DamagedRanges != 0 || m.PoisonedLogs != 0 {
				t.Errorf("%d ranges are fenced, %d logs poisoned", m.DamagedRanges, m.PoisonedLogs)
			}
		})
	}
}

// Rule 10: in a reused file a sector that was not written holds what was there before, and looks like damage. The log ends there too.
func TestAHoleInAReusedFileIsTheEnd(t *testing.T) {
	r, d := crashRig(t, LogConfig{}, withoutJournal)
	all := r.fill(40, 2000)
	const torn = 17
	at := (int64(torn*len(all[0]))/disk.SectorBytes + 1) * disk.SectorBytes
	r.killed(d, func(content []byte) {
		var older []byte
		for i := 0; len(older) < len(content); i++ {
			older = append(older, record.Batch(rawBatch(uint64(i), 1, 900, 1))...)
		}
		copy(content[at:at+disk.SectorBytes], older[at:])
		end := (len(all)*len(all[0]) + disk.BlockBytes - 1) / disk.BlockBytes * disk.BlockBytes
		copy(content[end:], older[end:])
	})
	if f := r.log.Frontiers(); f.Next != all[torn].BaseOffset() {
		t.Errorf("the log ends at %d, want %d", f.Next, all[torn].BaseOffset())
	}
	if m := r.step.Metrics(); m.DamagedRanges != 0 || m.PoisonedLogs != 0 {
		t.Errorf("%d ranges are fenced, %d logs poisoned", m.DamagedRanges, m.PoisonedLogs)
	}
}

// The same where the older records ended at about the same place, as they do at the end of a segment. The zeros behind do not make the file a new one.
func TestAHoleWhereOlderRecordsEndedIsTheEnd(t *testing.T) {
	config := LogConfig{SegmentBytes: 64 << 10, RetentionBytes: 64 << 10, RetentionMillis: -1, Delete: true, FileDeleteMillis: 1}
	r, d := crashRig(t, config, withoutJournal)
	for !r.log.active.recycled {
		r.fill(1, 10_000)
	}
	r.fill(5, 10_000) // there is no room for more, and a block is left over
	start := r.log.active.BaseOffset
	all := r.readAll(start)
	torn := len(all) - 2
	r.killed(d, func(content []byte) {
		at := (torn*len(all[0])/disk.SectorBytes + 2) * disk.SectorBytes
		copy(content[at:at+disk.SectorBytes], rawBatch(1, 1, disk.SectorBytes, 1))
	})
	r.expect(all[:torn], r.readAll(start))
	if m := r.step.Metrics(); m.DamagedRanges != 0 || m.PoisonedLogs != 0 {
		t.Errorf("%d ranges are fenced, %d logs poisoned", m.DamagedRanges, m.PoisonedLogs)
	}
}

// The same in a reused file, where sectors tell nothing: a batch that is whole but for one bit was written whole.
func TestAChangedBitInAReusedFileCostsNoMoreThanItsBatch(t *testing.T) {
	for _, test := range []struct {
		tells    string
		position int // in the batch
		bits     byte
	}{
		{"its records", 300, 0x10},
		{"how many offsets it has", 26, 0x04},
		{"its checksum", 18, 0x04},
		{"its length", 10, 0x40},
		{"its magic", 16, 0x01},
		{"its base offset, which rises", 6, 0x80},
	} {
		t.Run(test.tells, func(t *testing.T) {
			config := LogConfig{SegmentBytes: 64 << 10, RetentionBytes: 160 << 10, RetentionMillis: -1, Delete: true, FileDeleteMillis: 1}
			r, d := crashRig(t, config, func(o *Options) { o.JournalBytes, o.RetentionInterval = 0, time.Second })
			for !r.log.active.recycled {
				r.fill(1, 1000)
				r.pass(time.Second)
			}
			r.pass(10 * time.Second) // a checkpoint, behind which the rest comes
			r.fill(20, 1000)
			all := r.readAll(r.log.active.BaseOffset)
			bad := len(all) - 10
			r.killed(d, func(content []byte) {
				at := test.position
				for _, b := range all[:bad] {
					at += len(b)
				}
				content[at] ^= test.bits
			})
			r.expect(all[:bad], r.readTo(all[0].BaseOffset(), all[bad].BaseOffset()))
			if _, err := r.read(all[bad].BaseOffset(), 1<<20); !errors.Is(err, ErrCorrupt) {
				t.Fatalf("the damaged batch: %v", err)
			}
			r.expect(all[bad+1:], r.readAll(all[bad+1].BaseOffset()))
		})
	}
}

// Scenario 8, where the log went on in the commit journal: what was written straight to the segment since the last checkpoint is damaged, and no batch
// follows in the file. The journal has what follows, and says that all before it was durable.
func TestDamageBeforeWhatTheJournalHasCostsNoMoreThanItself(t *testing.T) {
	for i, test := range []struct {
		tells string
		spoil func(batch []byte)
	}{
		{"one bit", func(batch []byte) { batch[300] ^= 0x10 }},
		{"a bit of its length", func(batch []byte) { batch[10] ^= 0x40 }},
		{"a high bit of its length", func(batch []byte) { batch[8] ^= 0x10 }},
		{"a bit of its magic", func(batch []byte) { batch[16] ^= 0x01 }},
		{"a bit of its base offset", func(batch []byte) { batch[7] ^= 0x80 }},
		{"a sector", func(batch []byte) { clear(batch[1000 : 1000+disk.SectorBytes]) }},
	} {
		for k, direct := range []int{1, 3} {
			if skipsCombination(i, k) {
				continue
			}
			t.Run(fmt.Sprintf("%s of the first of %d", test.tells, direct), func(t *testing.T) {
				r, d := crashRig(t, LogConfig{}, func(o *Options) { o.JournalBytes = 1 << 20 })
				all := r.fill(3, 1000)
				bad := len(all)
				all = append(all, r.fill(direct, 70_000)...)
				all = append(all, r.fill(3, 1000)...)
				spoil := func(content []byte) { test.spoil(content[bad*len(all[0]):]) }
				for life := range 3 {
					d = r.killed(d, spoil)
					spoil = func([]byte) {}
					r.expectOneDamaged(all, bad, life)
					all = append(all, r.fill(3, 1000)...)
				}
			})
		}
	}
}

// The leading zeros of an offset at the end of a sector are no sign of a torn write.
func TestAdjacentCorruptBatchesAtASectorEndDoNotEndTheLog(t *testing.T) {
	for size := 1000; size < 1000+disk.SectorBytes; size++ {
		batch := batchOf(1, 1, size, 1_700_000_000_000)
		shared := -len(batch) & (disk.SectorBytes - 1)
		if shared > 9 {
			continue
		}
		for field, at := range map[string]int{"records": 300, "magic": 16} {
			r, d := crashRig(t, LogConfig{}, withoutJournal)
			r.produce(batch)
			r.fill(3, 1000)
			end := r.log.next.offset
			r.killed(d, func(content []byte) { content[300] ^= 3; content[len(batch)+at] ^= 3 })
			if q := r.log.Quarantined(); len(q) != 1 || r.log.next.offset != end {
				t.Errorf("%s, %d bytes in the sector: end %d of %d, quarantined %v", field, shared, r.log.next.offset, end, q)
			}
			r.close()
		}
	}
}
