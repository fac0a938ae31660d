package engine

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/journal"
	"ringlog/engine/segment"
	"ringlog/test/kit/testenv"
)

// countTails counts the tails of later startups by TornTail.Interrupted.
func countTails(b *burst) map[bool]int {
	counts := map[bool]int{}
	b.tune = func(o *Options) {
		o.JournalBytes = storyRing
		o.KeepTail = func(tail TornTail) error {
			counts[tail.Interrupted]++
			return nil
		}
	}
	return counts
}

func TestPowerCutLeavesOnlyInterruptedWrites(t *testing.T) {
	setAside := 0
	for seed := range testenv.Volume(24, 600) {
		b := newBurst(t, storyRing, 8)
		counts := countTails(b)
		for b.round = 1; b.round < 3+seed%2*40; b.round++ { // every other ring wraps
			b.submit(500 + (seed+b.round)*977%4000)
			b.settle()
		}
		for range 1 + seed%5 {
			b.round++
			b.submit(100 + seed*97%1500)
			b.turn()
		}
		var warnings strings.Builder
		tune := b.tune
		b.tune = func(o *Options) {
			tune(o)
			o.Logger = slog.New(slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
		}
		b.again(uint64(seed), 0)
		if warnings.Len() > 0 || b.logs[0].shard.engine.Recovered().Suspicious {
			t.Errorf("seed %d: the recovery warns: %s", seed, &warnings)
		}
		kept := files(b.disk, spillSuffix)
		if counts[false] > 0 || len(slices.DeleteFunc(kept, IsInterruptedFile)) > 0 {
			t.Errorf("seed %d: tails %v, files %v", seed, counts, kept)
		}
		if b.logs[0].shard.engine.Recovered().SetAside {
			setAside++
		}
	}
	if t.Logf("%d power cuts set batches aside", setAside); setAside == 0 {
		t.Fail()
	}
}

func TestMissingSectorInABatchIsAnInterruptedWrite(t *testing.T) {
	b := journaled(t, 2)
	b.submit(2000)
	b.settle()
	counts, at := countTails(b), lastFrame(t, b.disk).at+disk.SectorBytes
	b.kill(func(d *crash.Disk) { overwrite(t, d, segment.JournalName(0), at, at+disk.SectorBytes, 0) })
	if counts[false] > 0 || counts[true] == 0 {
		t.Errorf("tails %v", counts)
	}
}

func TestSignsOfMoreThanACrash(t *testing.T) {
	ring := segment.JournalName(0)
	write := func(d *crash.Disk, name string) {
		if err := d.WriteFile(name, nil); err != nil {
			t.Fatal(err)
		}
	}
	for name, harm := range map[string]func(d *crash.Disk, f found){
		"a bit in a batch": func(d *crash.Disk, f found) { spoil(t, d, f.dataOf(t, numbered(0))+100) },
		"a bit in a table": func(d *crash.Disk, f found) { spoil(t, d, f.at+int64(journal.HeaderBytes+len(f.batchesFrom(0)))) },
		"half a header":    func(d *crash.Disk, f found) { overwrite(t, d, ring, f.at+40, f.at+disk.SectorBytes, 0xa5) },
		"a flushed frame": func(d *crash.Disk, _ found) {
			first := frames(t, d)[1]
			overwrite(t, d, ring, first.at, first.at+disk.SectorBytes, 0)
		},
		"no checkpoint": func(d *crash.Disk, _ found) {
			for _, suffix := range []string{"", segment.NewSuffix} {
				d.Submit(&disk.Operation{Kind: disk.Unlink, Path: segment.CheckpointName(0) + suffix})
			}
			for d.InFlight() > 0 {
				if _, err := d.Wait(nil, 0); err != nil {
					t.Fatal(err)
				}
			}
		},
		"an empty checkpoint": func(d *crash.Disk, _ found) { write(d, segment.CheckpointName(0)) },
		"accepted ends":       func(d *crash.Disk, _ found) { write(d, AcceptEndsName) },
	} {
		b := journaled(t, 8)
		counts, last := countTails(b), lastFrame(t, b.disk)
		b.kill(func(d *crash.Disk) { harm(d, last) })
		kept := slices.DeleteFunc(files(b.disk, spillSuffix), func(name string) bool { return !isDoubtful(name) })
		if counts[true] > 0 || counts[false]+len(kept) == 0 || slices.ContainsFunc(kept, IsInterruptedFile) {
			t.Errorf("%s: tails %v, files %v", name, counts, kept)
		}
	}
	tail := journalTail{crashOnly: true}
	for i, g := range []*logReplay{{tail: tail, spilled: true}, {tail: tail, problem: ErrCorrupt}, {tail: tail, failed: ErrCorrupt}} {
		if g.interrupted() {
			t.Errorf("failed log %d counts as interrupted", i)
		}
	}
}

func TestTailOfALogWithoutJournalEntries(t *testing.T) {
	for _, accepting := range []bool{false, true} {
		b := journaled(t, 1)
		counts := countTails(b)
		b.kill(nil)
		b.openAll()
		b.lead()
		b.submit(directBytes) // bypasses the journal
		b.settle()
		b.kill(func(d *crash.Disk) {
			if accepting && d.WriteFile(AcceptEndsName, nil) != nil {
				t.Fatal("cannot accept the ends")
			}
		})
		clear(counts)
		if b.openAll(); counts[accepting] > 0 || counts[!accepting] == 0 {
			t.Errorf("accepting %t: tails %v", accepting, counts)
		}
	}
}

func TestKeptFilesOfPowerCutsDisplaceNoOthers(t *testing.T) {
	b := journaled(t, 3)
	keeping(b)
	last := lastFrame(t, b.disk)
	b.kill(func(d *crash.Disk) {
		overwrite(t, d, segment.JournalName(0), last.at, last.at+journal.HeaderBytes, 0)
		for run := range uint64(doubtfulFilesMax) {
			if err := d.WriteFile(corruptName(run), nil); err != nil {
				t.Fatal(err)
			}
		}
	})
	if kept := files(b.disk, spillSuffix); len(kept) != doubtfulFilesMax+1 {
		t.Errorf("the files are %v", kept)
	}
}

func TestEqualFileOfAPowerCutDoesNotHideAWarning(t *testing.T) {
	b := journaled(t, 3)
	keeping(b)
	last, same := lastFrame(t, b.disk), b.disk.Kill(1)
	b.kill(func(d *crash.Disk) { overwrite(t, d, segment.JournalName(0), last.at, last.at+journal.HeaderBytes, 0) })
	content, err := b.disk.ReadFile(doubtfulName(2))
	b.disk = same
	b.kill(func(d *crash.Disk) {
		overwrite(t, d, segment.JournalName(0), last.at, last.at+journal.HeaderBytes, 0)
		err = errors.Join(err, d.WriteFile(doubtfulName(1), content), d.WriteFile(AcceptEndsName, nil))
	})
	if kept, _ := b.disk.ReadFile(corruptName(2)); err != nil || !slices.Equal(kept, content) {
		t.Errorf("%v; the files are %v", err, files(b.disk, spillSuffix))
	}
}
