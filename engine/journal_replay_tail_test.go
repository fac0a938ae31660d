package engine

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
	"ringlog/record"
)

func TestIntactBatchesOfADroppedFrameAreKept(t *testing.T) {
	b := journaled(t, 3)
	kept, failures := map[LogID][]record.Batch{}, 0
	b.tune = func(o *Options) {
		o.JournalBytes = storyRing
		o.KeepTail = func(tail TornTail) error {
			if len(tail.Batches) > 0 && failures > 0 {
				failures--
				return syscall.ENOSPC
			}
			kept[tail.Log] = append(kept[tail.Log], tail.Batches...)
			return nil
		}
	}
	restart := func() error {
		b.disk = b.disk.Kill(1)
		b.on(b.disk)
		return b.tryStart()
	}
	all := frames(t, b.disk)
	spoil(t, b.disk, all[len(all)-1].dataOf(t, numbered(0))+100)
	b.step.Abandon()
	failures = 2
	if err := restart(); !errors.Is(err, syscall.ENOSPC) || failures != 0 || !strings.Contains(err.Error(), "free space") || !strings.Contains(err.Error(), "do not delete") {
		t.Fatalf("without room, even after the reserve: %v, %d failures left", err, failures)
	}
	if err := restart(); err != nil {
		t.Fatal(err)
	}
	for n := range 3 { // the flipped bit is corrected
		b.expect(b.sent[n][len(b.sent[n])-1:], kept[numbered(n)])
	}
	clear(kept)
	b.openAll()
	b.lead()
	b.submit(100)
	b.settle()
	b.kill(nil)
	if len(kept[numbered(1)]) != 0 {
		t.Error("an ordinary kill leaves a tail")
	}
}

// keeping collects the batches that startups set aside.
func keeping(b *burst) map[LogID][]record.Batch {
	kept := map[LogID][]record.Batch{}
	b.tune = func(o *Options) {
		o.JournalBytes = storyRing
		o.KeepTail = func(tail TornTail) error {
			if len(tail.Batches) > 0 {
				kept[tail.Log] = append(kept[tail.Log], tail.Batches...)
			}
			return nil
		}
	}
	return kept
}

func TestBatchesOfALastFrameWithACorruptHeaderAreKeptOnce(t *testing.T) {
	const table = -1
	for _, at := range []int64{0, 4, 8, 23, 24, 31, 32, 39, 40, 64, 68, 71, 72, 76, 80, table} {
		b := journaled(t, 3)
		kept, all := keeping(b), frames(t, b.disk)
		last := all[len(all)-1]
		if at == table { // the checksum in its last row
			at = int64(len(strings.TrimRight(string(last.bytes), "\x00"))) - 1
		}
		b.kill(func(d *crash.Disk) { spoil(t, d, last.at+at) })
		if len(kept) != 3 {
			t.Fatalf("byte %d: batches of %d logs are kept", at, len(kept))
		}
		for n := range 3 {
			b.expect(b.sent[n][len(b.sent[n])-1:], kept[numbered(n)])
		}
		clear(kept)
		if b.kill(nil); len(kept) != 0 {
			t.Errorf("byte %d: the next startup keeps them again", at)
		}
	}
}

func TestCorruptHeaderOfAStaleFrameKeepsNothing(t *testing.T) {
	b := journaled(t, 3)
	kept, all := keeping(b), frames(t, b.disk)
	b.kill(nil)
	b.kill(func(d *crash.Disk) {
		if err := d.Corrupt(segment.JournalName(0), all[len(all)-1].at+24, 3); err != nil { // its run becomes the current one
			t.Fatal(err)
		}
	})
	if len(kept) != 0 {
		t.Errorf("batches of %d logs are kept", len(kept))
	}
}

func TestEntriesAfterAnIncompleteBatchAreKept(t *testing.T) {
	batch := batchOf(1, 1, 100, 1)
	batch.SetBaseOffset(7)
	g := logReplay{entries: []replayEntry{{data: batch}}, tail: journalTail{end: 5}}
	g.entries[0].FirstOffset, g.entries[0].LastOffset = 7, 7
	for want, torn := range []bool{false, true} {
		if g.tail.torn = torn; len(g.unreplayed()) != want {
			t.Errorf("torn %t: %d batches", torn, len(g.unreplayed()))
		}
	}
	if g.tail.gen++; len(g.unreplayed()) != 0 {
		t.Error("a truncated batch is kept")
	}
}

// A disk without room for the tail has none for a spill either.
func TestTailWithoutRoomDoesNotFailTheStartup(t *testing.T) {
	for _, rolled := range []bool{false, true} {
		var full error
		var kept []TornTail
		r, d := crashRig(t, LogConfig{SegmentBytes: 16 * 70_000}, func(o *Options) {
			o.JournalBytes = 1 << 20
			o.KeepTail = func(tail TornTail) error {
				kept = append(kept, tail)
				return full
			}
		})
		all := append(r.fill(1, 70_000), r.fill(3, 100)...) // the journal keeps the small ones
		torn := len(all) + 1
		if rolled {
			all, torn = r.rollUnsealed(d, all, 70_000)
		} else {
			all = append(all, r.fill(4, 70_000)...)
		}
		name := r.path(segment.FileName(0, segment.LogSuffix))
		d = d.Kill(1)
		r.step.Abandon()
		content, err := d.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		at := len(slices.Concat(all[:torn]...))
		clear(content[at : at+2*disk.SectorBytes])
		if err := d.WriteFile(name, content); err != nil {
			t.Fatal(err)
		}
		for full = syscall.ENOSPC; ; full = nil {
			kept = nil
			r.on(d)
			if r.start(); full != nil && len(kept) == 0 || len(files(d, spillSuffix)) > 0 {
				t.Fatalf("rolled %t: the replay found %d tails and wrote %v", rolled, len(kept), files(d, spillSuffix))
			}
			if err := r.tryOpen(); !errors.Is(err, full) {
				t.Fatalf("rolled %t: %v, want %v", rolled, err, full)
			}
			if full == nil {
				break
			}
			d = d.Kill(1)
			r.step.Abandon()
		}
		r.expect(all[:torn], r.readAll(0))
		if len(kept) == 0 || kept[0].Offset != all[torn].BaseOffset() || kept[0].Limit < int64(at+len(all[torn])) || rolled != (len(kept[0].Files) > 1) {
			t.Errorf("rolled %t: the tails are %+v", rolled, kept)
		}
	}
}
