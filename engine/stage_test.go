package engine

import (
	"bytes"
	"context"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
	"ringlog/record"
)

var relaxedConfig = LogConfig{FlushMessages: math.MaxInt64, FileDeleteMillis: 1}

// stagingRig has a ready staging file, and one batch in its log.
func stagingRig(t *testing.T, config LogConfig) (*rig, *crash.Disk) {
	r, d := journalRig(t, storyRing, config)
	r.step.EnableStaging()
	r.fill(1, 100)
	r.step.shards[0].stage.file.ready(r.step.shards[0])
	r.settle()
	return r, d
}

// produceWithHungDevice submits batches until one is not acknowledged, and returns those that were.
func (r *rig) produceWithHungDevice(d *crash.Disk, count int) (acknowledged []record.Batch) {
	d.AddFault(crash.Fault{Kind: disk.Write, Effect: crash.Hang})
	for i := range count {
		b := batchOf(uint64(i)+1000, 2, 200, r.millis)
		p := r.submit(b)
		for range 5 {
			if err := r.step.Turn(); err != nil {
				r.Fatal(err)
			}
		}
		if p.answered == 0 {
			break
		}
		acknowledged = append(acknowledged, b)
	}
	return acknowledged
}

func (r *rig) startAfter(d *crash.Disk) {
	r.step.Abandon()
	r.on(d)
	r.start()
}

func hasStagingFile(d *crash.Disk) bool { return slices.Contains(d.List(), segment.StageName(0)) }

func sameBatch(a, b record.Batch) bool { return bytes.Equal(a, b) }

func TestStagingFileLeavesTheFreeSpaceMinimum(t *testing.T) {
	const kept = 1 << 20
	for left, want := range map[int64]bool{kept + 1<<20: false, kept + 3<<20: true} { // the file has 2 MiB
		r, d := newRig(t), crash.New(crash.Options{Seed: 1, BytesMax: 16 << 20})
		r.config, r.tune = relaxedConfig, func(o *Options) { o.JournalBytes, o.FreeBytesMin = 4<<20, kept }
		r.on(d)
		r.start()
		r.open()
		r.pass(2 * time.Second)
		if err := d.WriteFile("others", make([]byte, r.step.Metrics().DiskFreeBytes-left)); err != nil {
			t.Fatal(err)
		}
		r.pass(2 * time.Second)
		r.step.EnableStaging()
		r.fill(2, 100)
		r.step.shards[0].stage.file.ready(r.step.shards[0])
		r.settle()
		if got := hasStagingFile(d); got != want {
			t.Errorf("with %d bytes free and %d kept, the staging file exists: %t", left, kept, got)
		}
	}
}

func TestStagedBatchesSurviveAKillWhileTheDeviceHangs(t *testing.T) {
	checkStagedBatchesAfterKill(t, faults{})
}

func checkStagedBatchesAfterKill(t *testing.T, f faults) {
	broken := f != faults{}
	frames := int(plan.StageBytes(storyRing) / plan.BlockBytes)
	r, d := stagingRig(t, relaxedConfig)
	r.step.shards[0].faults = f
	acknowledged := r.produceWithHungDevice(d, 2*frames)
	if !broken && len(acknowledged) != frames {
		t.Errorf("%d batches were acknowledged, want the %d that fit the ring", len(acknowledged), frames)
	}
	after := d.Kill(1)
	r.startAfter(after)
	r.open()
	found := r.readAll(2)
	if kept := len(found) >= len(acknowledged) && slices.EqualFunc(found[:len(acknowledged)], acknowledged, sameBatch); kept == broken {
		t.Errorf("frames freed early: %v; found %d of %d acknowledged batches", broken, len(found), len(acknowledged))
	}
	if hasStagingFile(after) {
		t.Error("startup left the staging file")
	}
}

func TestOnlyRelaxedLogsAreStagedAndOnlyWhenEnabled(t *testing.T) {
	r, d := journalRig(t, storyRing, LogConfig{})
	r.step.EnableStaging()
	r.fill(2, 100)
	if n := len(r.produceWithHungDevice(d, 1)); n > 0 || hasStagingFile(d) {
		t.Errorf("durable log: %d acknowledgements without the device, files %v", n, d.List())
	}
	r, d = journalRig(t, storyRing, relaxedConfig)
	r.fill(1, 100)
	if n := len(r.produceWithHungDevice(d, 1)); n > 0 || hasStagingFile(d) {
		t.Errorf("staging not enabled: %d acknowledgements without the device, files %v", n, d.List())
	}
}

func TestStagedBatchesReachTheDeviceTogether(t *testing.T) {
	r, d := stagingRig(t, relaxedConfig)
	before := r.step.Metrics()
	r.fill(20, 100)
	if m := r.step.Metrics(); m.StagedAppends != 20 || m.Frames != before.Frames {
		t.Errorf("%d batches staged and %d frames written before the delay", m.StagedAppends, m.Frames-before.Frames)
	}
	r.pass(plan.StageDelay)
	if frames := r.step.Metrics().Frames - before.Frames; frames != 1 {
		t.Errorf("%d frames written after the delay, want 1", frames)
	}
	r.fill(1, 100)
	r.close()
	if hasStagingFile(d) {
		t.Error("a clean shutdown left the staging file")
	}
	r.again(d, 1)
	if end := r.log.Frontiers().HighWatermark; end != 44 {
		t.Errorf("the log ends at %d after a clean shutdown and a power loss, want 44", end)
	}
}

func TestStagingDoesNotDelayRequestedFsyncs(t *testing.T) {
	r, _ := stagingRig(t, LogConfig{FlushMessages: 10})
	r.fill(4, 100)
	if f := r.log.Frontiers(); f.Durable != 10 {
		t.Errorf("after flush.messages records: %+v", f)
	}
	r, _ = stagingRig(t, LogConfig{FlushMessages: 1000, FlushMillis: 1})
	r.fill(1, 100)
	r.pass(time.Millisecond)
	if f := r.log.Frontiers(); f.Durable != 4 {
		t.Errorf("after flush.ms: %+v", f)
	}
}

func TestAFailedLogKeepsItsStagedBatches(t *testing.T) {
	r, d := stagingRig(t, relaxedConfig)
	d.AddFault(crash.Fault{Kind: disk.Write, Path: "*/*.log", Err: syscall.EIO})
	large := r.fill(1, 96<<10)
	r.pass(time.Second)
	if r.log.failed == nil || !slices.EqualFunc(r.readAll(2), large, sameBatch) {
		t.Fatalf("the log should be poisoned and readable: %v", r.log.failed)
	}
	_ = r.step.Close(context.Background())
	r.startAfter(d.Kill(1))
	r.open()
	if !slices.EqualFunc(r.readAll(2), large, sameBatch) {
		t.Error("the acknowledged batch is gone after a restart")
	}
}

func TestAStagingFileOfAnEarlierRunIsIgnored(t *testing.T) {
	r, d := stagingRig(t, relaxedConfig)
	r.pass(time.Second)
	r.produceWithHungDevice(d, 3)
	after := d.Kill(1)
	stale, err := after.ReadFile(segment.StageName(0))
	if err != nil {
		t.Fatal(err)
	}
	if err := after.WriteFile(segment.StageName(0), nil); err != nil {
		t.Fatal(err)
	}
	r.startAfter(after)
	r.open()
	after = after.Kill(1)
	if err := after.WriteFile(segment.StageName(0), stale); err != nil {
		t.Fatal(err)
	}
	r.startAfter(after)
	r.open()
	if end := r.log.Frontiers().HighWatermark; end != 2 {
		t.Errorf("the log ends at %d: batches that an earlier run lost came back", end)
	}
}

func TestAStagingFileNewerThanARestoredBackupIsIgnored(t *testing.T) {
	r, d := stagingRig(t, relaxedConfig)
	r.pass(time.Second)
	killed := d.Kill(1)
	backup := filepath.Join(t.TempDir(), "backup.zip")
	saveDisk(t, killed, backup)
	r.startAfter(killed)
	r.open()
	r.step.EnableStaging()
	r.step.shards[0].stage.file.ready(r.step.shards[0])
	r.settle()
	if len(r.produceWithHungDevice(killed, 3)) != 3 {
		t.Fatal("nothing was staged")
	}
	newer, err := killed.Kill(1).ReadFile(segment.StageName(0))
	if err != nil {
		t.Fatal(err)
	}
	restored := loadDisk(t, backup, segment.StageName(0))
	newer[segment.RingHeadBytes] ^= 1 // the magic of the first frame
	if err := restored.WriteFile(segment.StageName(0), newer); err != nil {
		t.Fatal(err)
	}
	var kept []record.Batch
	r.keepTailsIn(&kept)
	r.startAfter(restored)
	r.open()
	if end := r.log.Frontiers().HighWatermark; end != 2 || len(kept) > 0 {
		t.Errorf("the log ends at %d, and %d batches are salvage: they are from after the backup", end, len(kept))
	}
}

func TestStagedBatchesOfADeletedLogAreDropped(t *testing.T) {
	r, d := stagingRig(t, relaxedConfig)
	r.fill(3, 100)
	r.pass(plan.TrimAge + 2*time.Second) // the checkpoint lists the log, and the journal is empty
	if err := r.step.Delete(context.Background(), r.id); err != nil {
		t.Fatal(err)
	}
	r.pass(2 * time.Second)
	after := d.Kill(1)
	if slices.ContainsFunc(after.List(), func(name string) bool { return filepath.Ext(filepath.Clean(name)) == deletedSuffix }) {
		t.Fatalf("the deletion is not complete: %v", after.List())
	}
	r.startAfter(after)
	if err := r.step.registry.unreplayed(r.id); err != nil {
		t.Errorf("startup reports the deleted log as missing: %v", err)
	}
}

func TestANewLogIsNotStagedBeforeItIsRecorded(t *testing.T) {
	r, d := stagingRig(t, relaxedConfig)
	r.id = LogID{0xab, 2}
	r.open()
	if n := len(r.produceWithHungDevice(d, 1)); n > 0 || r.step.Metrics().StagedAppends > 0 {
		t.Errorf("%d batches were acknowledged, although a restart would not know the log", n)
	}
}

func TestUnmergedBatchesOutliveAMissingSegment(t *testing.T) {
	config := relaxedConfig
	config.SegmentBytes = 16 << 10
	for _, spilled := range []bool{false, true} {
		r, d := stagingRig(t, config)
		r.fill(5, 4000)
		r.pass(plan.TrimAge + 2*time.Second)
		r.fill(1, 100)
		r.pass(time.Second) // in the journal only
		if spilled {
			r.spillJournalEntries()
		}
		if len(r.produceWithHungDevice(d, 2)) != 2 {
			t.Fatal("nothing was staged")
		}
		want, first := r.log.next.offset, r.path(segment.FileName(0, segment.LogSuffix))
		after := d.Kill(1)
		content, err := after.ReadFile(first)
		if err == nil {
			err = after.WriteFile(first, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		r.startAfter(after)
		after = after.Kill(1)
		if err := after.WriteFile(first, content); err != nil {
			t.Fatal(err)
		}
		r.startAfter(after)
		r.open()
		if end := r.log.Frontiers().HighWatermark; end != want || r.log.failed != nil {
			t.Errorf("spilled before: %v; the log ends at %d, want %d: %v", spilled, end, want, r.log.failed)
		}
	}
}

func TestStagedBatchesAfterARemovedJournalAreKept(t *testing.T) {
	r, d := stagingRig(t, relaxedConfig)
	r.pass(time.Second) // the first batch is in the journal only
	staged := r.produceWithHungDevice(d, 2)
	killed := filepath.Join(t.TempDir(), "killed.zip")
	saveDisk(t, d.Kill(1), killed)
	after := loadDisk(t, killed, segment.JournalName(0))
	r.startAfter(after)
	spill, err := after.ReadFile(spillName(r.id))
	if err != nil || len(staged) != 2 || !bytes.Contains(spill, staged[1][record.HeaderBytes:]) {
		t.Errorf("the %d acknowledged batches are not kept: %v", len(staged), err)
	}
}

// The corrupt frame is the journal's last, so it looks like a torn write. A startup that cannot read the log spills its entries.
func TestStagedBatchesAfterACorruptFrameAreKept(t *testing.T) {
	for _, replayedAt := range []string{"once", "the open", "the next startup"} {
		t.Run(replayedAt, func(t *testing.T) {
			r, d := stagingRig(t, relaxedConfig)
			r.pass(time.Second) // the first batch is in the journal only
			staged := r.produceWithHungDevice(d, 2)
			d = d.Kill(1)
			all := frames(t, d)
			spoil(t, d, all[len(all)-1].dataOf(t, r.id)+100)
			spoil(t, d, all[len(all)-1].dataOf(t, r.id)+101) // one bit would be corrected
			var kept []record.Batch
			r.keepTailsIn(&kept)
			if tune := r.tune; replayedAt == "the open" {
				r.tune = func(o *Options) {
					tune(o)
					keep := o.KeepTail
					o.KeepTail = func(tail TornTail) error {
						if len(tail.Batches) > 0 && !r.step.shards[0].opening[r.id] {
							t.Error("another open could start during the copy")
						}
						return keep(tail)
					}
				}
			}
			if replayedAt != "once" {
				d.AddFault(crash.Fault{Kind: disk.Open, Path: "*/" + segment.ManifestName, Err: errInjected})
			}
			r.startAfter(d)
			d.ClearFaults()
			if len(staged) != 2 || (len(kept) > 0) != (replayedAt == "once") {
				t.Fatalf("%d batches were acknowledged, and %d are kept by the first startup", len(staged), len(kept))
			}
			if replayedAt == "the next startup" {
				r.startAfter(d.Kill(1))
			}
			r.open()
			r.expect(staged, kept)
		})
	}
}

func (r *rig) keepTailsIn(kept *[]record.Batch) {
	tune := r.tune
	r.tune = func(o *Options) {
		tune(o)
		o.KeepTail = func(tail TornTail) error {
			*kept = append(*kept, tail.Batches...)
			return nil
		}
	}
}

func TestStagedBatchesAfterACorruptSpillAreKept(t *testing.T) {
	r, d := stagingRig(t, relaxedConfig)
	r.pass(time.Second) // the first batch is in the journal only
	r.spillJournalEntries()
	staged := r.produceWithHungDevice(d, 2)
	d = d.Kill(1)
	all := frames(t, d)
	spoil(t, d, all[len(all)-1].dataOf(t, r.id)+100)
	if err := d.Corrupt(spillName(r.id), 0, 1); err != nil || len(staged) != 2 {
		t.Fatalf("%d batches were acknowledged: %v", len(staged), err)
	}
	var kept []record.Batch
	r.keepTailsIn(&kept)
	r.startAfter(d)
	r.expect(staged, kept)
}

// spillJournalEntries does what a trim does for a poisoned log.
func (r *rig) spillJournalEntries() {
	err := r.step.onLog(context.Background(), r.id, func(j *job, l *Log) error { return l.shard.journal.spill(j, l) })
	if err == nil {
		err = r.step.onLog(context.Background(), r.id, func(j *job, l *Log) error { return l.shard.checkpointer.checkpointNow(j) })
	}
	if err != nil {
		r.Fatal(err)
	}
}

const needsMapping = "staging needs Linux 5.14 and ext4, XFS, tmpfs or overlayfs"

func TestATruncatedStagingFileOnlyDisablesStaging(t *testing.T) {
	r := newRig(t)
	r.config, r.tune = relaxedConfig, func(o *Options) { o.JournalBytes = storyRing }
	r.start()
	r.open()
	r.step.EnableStaging()
	r.fill(3, 100)
	if runtime.GOOS != "linux" || r.step.shards[0].stage.file.disabled {
		t.Skip(needsMapping)
	}
	if err := os.Truncate(filepath.Join(r.root, segment.StageName(0)), 0); err != nil {
		t.Fatal(err)
	}
	r.fill(2, 100)
	if staged := r.step.Metrics().StagedAppends; staged != 1 || len(r.readAll(0)) != 5 {
		t.Errorf("%d batches were staged, want only the one before the truncation", staged)
	}
	r.close()
}
