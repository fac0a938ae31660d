package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

// The log moves there and back under load. At every step the disks are copied as a crash would leave them.
func TestDiskMoveSurvivesCrashes(t *testing.T) {
	relaxed := smallSegments
	relaxed.FlushMessages = 1000
	for name, c := range map[string]struct {
		config LogConfig
		shards int
	}{"recycling": {recycling, 1}, "two shards": {smallSegments, 2}, "relaxed": {relaxed, 1}} {
		t.Run(name, func(t *testing.T) {
			r := newMoveRig(t, c.config, c.shards, testenv.Seed())
			seen, crashes := map[string]bool{}, 0
			for _, to := range []int{1, 0} {
				r.moveTo(to)
				for after := 0; after < 30; r.turn() {
					if !r.moving() {
						after++
					}
					state := strings.Join(r.directories(), " ")
					critical := !seen[state] || strings.Contains(state, "moved")
					if seen[state] = true; state == "0:moved 1:future" && !r.inCheckpoint(1) {
						t.Fatal("the target's checkpoint lacks the log at the commit")
					}
					for absent := bothDisks; absent < 2; absent++ {
						if testenv.Soak() || critical && c.config == recycling || (r.turns+absent*13)%41 == 0 {
							crashes++
							r.crashed(!c.config.relaxed() && crashes%4 != 0, uint64(crashes)).recovers(absent)
						}
					}
				}
				if r.log.Disk() != to {
					t.Fatalf("the log is not on disk %d", to)
				}
			}
			r.finish()
			r.verify()
			r.stop()
			if t.Logf("%d crashes", crashes); r.refused != nil {
				t.Errorf("an append failed: %v", r.refused)
			}
			for _, state := range []string{"0:live 1:future", "0:moved 1:future", "0:moved 1:live", "0:stale 1:live"} {
				if !seen[state] {
					t.Errorf("no crash with %s", state)
				}
			}
		})
	}
}

// atEachStep begins a move again and again, and disturbs it later each time: often near the switch, and less so before.
func atEachStep(t *testing.T, config LogConfig, disturb func(r *moveRig)) {
	seed := testenv.Seed()
	for turns, last := 0, false; !last; {
		r := newMoveRig(t, config, 1, seed)
		r.moveTo(1)
		for range turns {
			r.turn()
		}
		if last = !r.moving(); r.log.paused.Load() {
			turns += testenv.Volume(11, 1)
		} else {
			turns += testenv.Volume(37, 1)
		}
		disturb(r)
	}
}

func TestDiskMoveDuringTruncation(t *testing.T) {
	atEachStep(t, smallSegments, func(r *moveRig) {
		const cut = 2 // in the first segment, which then grows beyond its copy
		r.quiet = true
		done := false
		r.step.StartRewind(r.log, cut, func(err error) {
			if done = true; err != nil {
				t.Errorf("after %d turns: %v", r.turns, err)
			}
		})
		r.until("the truncation", func() bool { return done && r.inFlight == 0 })
		for offset := range r.oracle.acked {
			if offset >= cut {
				delete(r.oracle.acked, offset)
			}
		}
		for range 3 {
			r.send(7500)
		}
		r.quiet = false
		r.finish()
		if r.verify(); r.log.Disk() != 1 {
			t.Fatalf("after %d turns: the log has not moved", r.turns)
		}
		r.crashed(true, 1).recovers(bothDisks)
		r.stop()
	})
}

func TestDiskMoveCanceled(t *testing.T) {
	atEachStep(t, recycling, func(r *moveRig) {
		r.moveTo(0)
		r.finish()
		if r.verify(); r.log.Disk() != 0 || r.refused != nil || r.step.MoveCounters().Failed != 0 {
			t.Fatalf("after %d turns: the log is on disk %d; %v, %+v", r.turns, r.log.Disk(), r.refused, r.step.MoveCounters())
		}
		r.stop()
	})
}

func TestDiskMoveOfDeletedLog(t *testing.T) {
	atEachStep(t, smallSegments, func(r *moveRig) {
		if err := r.step.Delete(context.Background(), r.id); err != nil {
			t.Fatalf("after %d turns: %v", r.turns, err)
		}
		crashed := r.crashed(true, 1)
		r.finish()
		r.expectOnly()
		r.stop()
		crashed.boot(bothDisks)
		if err := crashed.reopen(); !errors.Is(err, ErrUnknownLog) {
			t.Fatalf("after %d turns the deleted log opens with %v", r.turns, err)
		}
		crashed.expectOnly()
		crashed.close()
	})
}

func TestDiskMoveDuringShutdown(t *testing.T) {
	atEachStep(t, smallSegments, func(r *moveRig) {
		r.stop()
		r.crashed(true, 1).recovers(bothDisks)
	})
}

// One operation of the move fails. No acknowledged record is lost, and only a failed commit stops the log.
func TestDiskMoveWithFailingDisks(t *testing.T) {
	for _, c := range []struct {
		disk   int
		fault  crash.Fault
		stride int
	}{
		{0, crash.Fault{Kind: disk.Rename, Path: "*.moved"}, 1},
		{0, crash.Fault{Kind: disk.SyncDirectory, Path: "."}, 1},
		{0, crash.Fault{Kind: disk.Read, Path: "*/*.log"}, 2},
		{1, crash.Fault{Kind: disk.Rename, Path: "*.future"}, 1},
		{1, crash.Fault{Kind: disk.SyncDirectory, Path: "."}, 1},
		{1, crash.Fault{Kind: disk.MakeDirectory}, 1},
		{1, crash.Fault{Path: "*.future/*"}, testenv.Volume(13, 1)},
	} {
		for _, c.fault.Err = range []error{syscall.EIO, syscall.ENOSPC} {
			for c.fault.Nth = 1; ; c.fault.Nth += c.stride {
				r := newMoveRig(t, smallSegments, 1, 1)
				fault := r.disks[c.disk].AddFault(c.fault)
				r.moveTo(1)
				r.until("the end of the move", func() bool { return !r.moving() })
				r.disks[c.disk].ClearFaults()
				r.finish()
				t.Logf("disk %d, %+v: %v, %v", c.disk, c.fault, r.directories(), r.refused)
				atCommit := c.fault.Kind == disk.SyncDirectory || c.fault.Kind == disk.Rename && c.fault.Err == syscall.EIO
				if !atCommit {
					if r.verify(); r.refused != nil {
						t.Fatal("the log has stopped")
					}
				}
				for seed := range uint64(testenv.Volume(1, 4)) {
					r.crashed(true, seed).recovers(bothDisks)
				}
				if r.stop(); fault.Fired() == 0 {
					if c.fault.Nth == 1 {
						t.Fatal("the fault never fires")
					}
					break
				}
			}
		}
	}
}

// After an uncertain commit the log takes no appends, and deleting it removes both halves.
func TestDiskMoveWithUncertainCommit(t *testing.T) {
	r := newMoveRig(t, smallSegments, 1, 1)
	r.disks[1].AddFault(crash.Fault{Kind: disk.Rename, Path: "*.future", Err: syscall.EIO, Times: 1})
	r.moveTo(1)
	r.finish()
	if r.verifyRecords(); !errors.Is(r.refused, ErrPoisoned) {
		t.Fatalf("appends end with %v", r.refused)
	}
	r.expectOnly("0:moved", "1:future")

	// The target is replaced by an empty disk. The source may be outdated for all that the engine knows.
	lost := r.crashed(true, 1)
	lost.disks[1] = crash.New(crash.Options{})
	lost.boot(bothDisks)
	if err := lost.tryOpen(); !errors.Is(err, ErrUnknownLog) || !strings.Contains(err.Error(), ".moved") {
		t.Fatalf("creating the log again: %v", err)
	}
	lost.pass(time.Second)
	lost.expectOnly("0:moved")
	_ = lost.step.Remove(context.Background(), r.id)
	lost.expectOnly()
	lost.close()

	_ = r.step.Delete(context.Background(), r.id)
	r.expectOnly()
	r.stop()
}

// A copy from an earlier attempt must not be taken for the one that has committed.
func TestDiskMovePromotesOnlyItsOwnCopy(t *testing.T) {
	r := newMoveRig(t, smallSegments, 1, 1)
	r.moveTo(1)
	r.until("the commit", func() bool { return slices.Contains(r.directories(), "0:moved") })
	after := r.crashed(false, 1)
	for _, d := range after.disks {
		if err := d.WriteFile(r.id.String()+".0000000000000001.future/log.meta", []byte("old")); err != nil {
			t.Fatal(err)
		}
	}
	after.recovers(bothDisks)
	r.stop()
}

// A target that hangs during the pause delays requests by the pause limit, and the move then fails.
func TestDiskMoveToHangingDisk(t *testing.T) {
	r := newMoveRig(t, smallSegments, 1, 1)
	hang := r.disks[1].AddFault(crash.Fault{Path: "*.future/log.meta.new", Effect: crash.Hang})
	r.moveTo(1)
	r.until("the hang", func() bool { return hang.Fired() > 0 })
	r.send(100)
	r.quiet = true
	r.now += pauseLimit
	r.until("responses", func() bool { return r.inFlight == 0 })
	if !r.moving() || r.refused != nil {
		t.Fatalf("the append ended with %v, and the move has ended: %t", r.refused, !r.moving())
	}
	r.now += moveStall
	r.until("the end of the move", func() bool { return !r.moving() })
	r.disks[1].ClearFaults()
	r.finish()
	if r.verify(); r.log.Disk() != 0 || r.step.MoveCounters().Failed != 1 {
		t.Fatalf("the log is on disk %d; %+v", r.log.Disk(), r.step.MoveCounters())
	}
	r.stop()
}

// A slow target costs one pause, and the next one succeeds.
func TestDiskMoveRetriesItsPause(t *testing.T) {
	r := newMoveRig(t, smallSegments, 1, 1)
	hang := r.disks[1].AddFault(crash.Fault{Path: "*.future/log.meta.new", Effect: crash.Hang})
	r.moveTo(1)
	r.until("the hang", func() bool { return hang.Fired() > 0 })
	r.now += pauseLimit
	r.send(100)
	r.until("responses", func() bool { return r.inFlight == 0 })
	r.disks[1].ClearFaults()
	r.finish()
	if r.verify(); r.log.Disk() != 1 || r.refused != nil {
		t.Fatalf("the log is on disk %d; %v", r.log.Disk(), r.refused)
	}
	r.crashed(true, 1).recovers(bothDisks)
	r.stop()
}

func TestDiskMoveChecksWhatItReads(t *testing.T) {
	for name, c := range map[string]struct {
		flips, disk int
		rot         bool
	}{"one bad read": {flips: 1, disk: 1}, "bad reads only": {flips: 1000, disk: 0}, "corrupt file": {rot: true, disk: 1}} {
		t.Run(name, func(t *testing.T) {
			r := newMoveRig(t, smallSegments, 1, 2) // with this seed no flip lands in the padding after the last batch
			if err := r.step.onLog(context.Background(), r.id, func(j *job, l *Log) error { return l.saveAll(j) }); err != nil {
				t.Fatal(err)
			}
			first := r.log.segments[0].path()
			if !c.rot {
				r.disks[0].AddFault(crash.Fault{Kind: disk.Read, Path: first, Effect: crash.FlipBit, Times: c.flips})
			} else if err := r.disks[0].Corrupt(first, 100, 1); err != nil {
				t.Fatal(err)
			}
			want, _ := r.disks[0].ReadFile(first)
			r.moveTo(1)
			r.finish()
			r.disks[0].ClearFaults()
			got, _ := r.disks[r.log.Disk()].ReadFile(first)
			if size := r.log.segments[0].Bytes; r.log.Disk() != c.disk || !slices.Equal(got[:size], want[:size]) {
				t.Fatalf("the log is on disk %d, and its first segment is the same: %t", r.log.Disk(), slices.Equal(got[:size], want[:size]))
			}
			if quarantined := len(r.log.corruptRanges) > 0; quarantined != c.rot {
				t.Fatalf("quarantined is %t", quarantined)
			}
			r.stop()
		})
	}
}

func TestDiskMoveReadsItsTargetBack(t *testing.T) {
	r := newMoveRig(t, smallSegments, 1, 1)
	r.disks[1].AddFault(crash.Fault{Kind: disk.Write, Path: "*/" + r.log.segments[0].name, Effect: crash.LoseWrite, Times: 1})
	r.moveTo(1)
	if r.finish(); r.log.Disk() != 0 {
		t.Error("the log has moved to a disk that lost a write")
	}
	r.verify()
	r.stop()
}

func TestDiskMoveDuringCompaction(t *testing.T) {
	r := newMoveRig(t, smallSegments, 1, 1)
	r.quiet = true
	if err := r.step.Delete(context.Background(), r.id); err != nil {
		t.Fatal(err)
	}
	r.id, r.config = LogID{0xab, 2}, compacted()
	r.open()
	from := r.log.Disk()
	want := r.fillKeys(60, 5)
	r.step.SetMoveRate(4 << 10)
	r.moveTo(1 - from)
	r.until("part of the copy", func() bool { return r.step.MoveCounters().CopiedBytes > 8<<10 })
	r.step.SetMoveRate(0)
	r.pass(2 * defaultCleanInterval)
	if r.log.cleaning.cleaned == 0 || !r.moving() {
		t.Fatal("the log was not compacted during its move")
	}
	r.step.SetMoveRate(math.MaxInt64)
	r.finish()
	after := r.crashed(true, 1)
	after.boot(bothDisks)
	if err := after.reopen(); err != nil {
		t.Fatal(err)
	}
	if got, records := after.table(); after.log.Disk() == from || fmt.Sprint(got) != fmt.Sprint(want) || records >= 60 {
		t.Fatalf("disk %d has %d records of %d keys", after.log.Disk(), records, len(got))
	}
	after.close()
	r.stop()
}

// Moves share one rate, and only movesMax of them run at a time.
func TestDiskMovesAreThrottled(t *testing.T) {
	const rate, size = 64 << 10, 30 << 10
	r := newMoveRig(t, LogConfig{}, 1, 1)
	r.quiet = true
	logs := r.openLogs(movesMax + 2)
	r.appendTo(1, size, logs...)
	r.step.SetMoveRate(0)
	for _, l := range logs {
		if err := r.step.MoveToDisk(l.id, 1-l.Disk()); err != nil {
			t.Fatal(err)
		}
	}
	r.pass(time.Second)
	moves := r.step.DiskMoves()
	if len(moves) != len(logs) || len(r.step.mover.running) != movesMax || moves[0].OffsetLag != 1 || r.step.MoveCounters().CopiedBytes != 0 {
		t.Fatalf("%d running of %+v; %+v", len(r.step.mover.running), moves, r.step.MoveCounters())
	}
	r.step.SetMoveRate(rate)
	began := r.now
	for r.moving() {
		r.pass(20 * time.Millisecond)
	}
	least := time.Duration(len(logs)*size) * time.Second / rate
	if took := r.now - began; took < least-200*time.Millisecond || took > 2*least || r.step.MoveCounters().Completed != int64(len(logs)) {
		t.Fatalf("the moves took %v, want about %v; %+v", took, least, r.step.MoveCounters())
	}
	r.stop()
}

// Logs move between disks on real threads while others produce and consume.
func TestDiskMovesUnderLoad(t *testing.T) {
	ways(t, func(t *testing.T, journalBytes int64) {
		disks := []DiskOptions{{Open: temporaryDisk(t), Shards: 2}, {Open: temporaryDisk(t)}}
		e, logs := threadedWith(t, Options{Disks: disks, JournalBytes: journalBytes}, 5)
		for _, l := range logs { // each move leaves a preallocated segment, which is removed at a limited rate
			if err := e.Configure(t.Context(), l.id, LogConfig{SegmentBytes: 1 << 20}); err != nil {
				t.Fatal(err)
			}
		}
		var work sync.WaitGroup
		underLoad(t, &work, e, logs, 2, testenv.Volume(60, 5000))
		var loaded atomic.Bool
		go func() {
			work.Wait()
			loaded.Store(true)
		}()
		for n := 0; !loaded.Load() || e.MoveCounters().Completed == 0; n++ {
			l := logs[n%len(logs)]
			err := e.MoveToDisk(l.id, 1-l.Disk())
			if err == nil {
				err = e.AdvanceStart(context.Background(), l.id, 0)
			}
			if c := e.MoveCounters(); err != nil || c.Failed > 0 {
				t.Errorf("%v, %+v", err, c)
				break
			}
			e.DiskMoves()
			_ = e.onLog(context.Background(), l.id, func(j *job, _ *Log) error { return j.sleep(time.Millisecond) })
		}
		work.Wait()
		t.Logf("%+v", e.MoveCounters())
	})
}

func TestBatchCheck(t *testing.T) {
	var data []byte
	for i := range 3 {
		b := batchOf(uint64(i), 2, 100*i, 1)
		b.SetBaseOffset(int64(2 * i))
		b.SetLeaderEpoch(3)
		data = append(data, b...)
	}
	passes := func(data []byte, piece int) bool {
		c := batchCheck{epochs: Epochs{{Epoch: 3}}}
		for chunk := range slices.Chunk(data, piece) {
			if !c.add(chunk) {
				return false
			}
		}
		return c.atBoundary() && c.next == 6
	}
	for piece := 1; piece <= len(data); piece++ {
		if !passes(data, piece) {
			t.Fatalf("intact batches fail in pieces of %d bytes", piece)
		}
	}
	for at := range record.HeaderBytes {
		data[at] ^= 1
		if passes(data, 7) {
			t.Errorf("a flipped bit in byte %d passes", at)
		}
		data[at] ^= 1
	}
}
