package engine

import (
	"bytes"
	"errors"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
)

func (r *rig) renameOn(d *crash.Disk, from, to string) {
	content, err := d.ReadFile(from)
	d.Submit(&disk.Operation{Kind: disk.Unlink, Path: from})
	_, waitErr := d.Wait(nil, time.Second)
	if err := errors.Join(err, waitErr, d.WriteFile(to, content)); err != nil {
		r.Fatal(err)
	}
}

func TestRestoredSegmentDoesNotHideALostJournal(t *testing.T) {
	for _, journals := range []string{"intact", "missing", "corrupt"} {
		t.Run(journals, func(t *testing.T) {
			r := &reshardRig{rig: newRig(t)}
			d := r.withJournals(r.crashAfterAppends(1), journals)
			name := r.path(segment.FileName(0, segment.LogSuffix))
			r.renameOn(d, name, "away")
			r.startAfter(d)
			d = d.Kill(1)
			r.step.Abandon()
			r.renameOn(d, "away", name)
			r.on(d)
			r.expectLogs(0, journals != "intact")
		})
	}
}

// Startup copies the entry of a log that changes its shard to the other checkpoints.
func TestCopiedEntryDoesNotQuarantineARecreatedLog(t *testing.T) {
	r := &reshardRig{rig: newRig(t)}
	d := r.withJournals(r.crashAfterAppends(1), "missing")
	r.tune = func(o *Options) { o.Shards, o.JournalBytes = 2, 0 }
	r.startAfter(d)
	r.id = numbered(1)
	r.open()
	if err := r.step.Delete(t.Context(), r.id); err != nil {
		t.Fatal(err)
	}
	r.pass(time.Second)
	r.open()
	r.checkpointWithoutEpochs()
	want := r.fill(2, 100)
	if r.again(d, 1); r.log.failed != nil {
		t.Fatal(r.log.failed)
	}
	r.expect(want, r.readAll(0))
}

func TestInterruptedJournalRemovalDoesNotQuarantineAStagedLog(t *testing.T) {
	r, d := &reshardRig{rig: newRig(t)}, crash.New(crash.Options{Seed: 1})
	r.configure(d, 2)
	r.config = relaxedConfig
	r.start()
	r.step.EnableStaging()
	r.id, r.log = numbered(1), r.openLogs(2)[1]
	r.fill(1, 100)
	r.log.shard.stage.file.ready(r.log.shard)
	r.pass(time.Second)
	staged := r.produceWithHungDevice(d, 2)
	d = d.Kill(1)
	content, err := d.ReadFile(segment.StageName(1))
	at := bytes.Index(content, staged[0]) &^ (disk.BlockBytes - 1)
	clear(content[at : at+disk.BlockBytes]) // as after a power loss
	if err := errors.Join(err, d.WriteFile(segment.StageName(1), content)); err != nil {
		t.Fatal(err)
	}
	r.step.Abandon()
	d.AddFault(crash.Fault{Kind: disk.Unlink, Path: segment.StageName(1), Err: syscall.EIO})
	if r.configure(d, 1); r.tryStart() == nil {
		t.Fatal("startup was not interrupted")
	}
	d = d.Kill(1)
	d.ClearFaults()
	r.on(d)
	r.start()
	if r.open(); r.log.failed != nil || r.log.next.offset != 2 {
		t.Errorf("the log ends at %d with the error %v", r.log.next.offset, r.log.failed)
	}
}

// Entries that change their shard are written to all, which takes more than one shard's reserve.
func TestStartupOnAFullDiskUsesEveryReserve(t *testing.T) {
	const shards, capacity = 4, 8 << 20
	r, d := newRig(t), crash.New(crash.Options{Seed: 1, BytesMax: capacity})
	r.tune = func(o *Options) { o.Shards, o.JournalBytes = shards, 0 }
	r.on(d)
	r.start()
	r.pass(time.Second)
	d = d.Kill(1)
	var c segment.Checkpoint
	for n := range 500 {
		c.Logs = append(c.Logs, segment.CheckpointLog{LogID: numbered(n)})
	}
	err := d.WriteFile(segment.CheckpointName(1), c.Encode())
	if err := errors.Join(err, d.WriteFile("others", make([]byte, capacity-d.BytesUsed()))); err != nil {
		t.Fatal(err)
	}
	r.startAfter(d)
	if kept := len(r.step.shards[0].checkpointer.loaded); kept != len(c.Logs) {
		t.Errorf("%d of %d entries are kept", kept, len(c.Logs))
	}
}

// While log.meta is missing, startup can only flag the checkpoint's entry, which is older than the truncation.
func TestRestoredManifestDoesNotHideALostJournal(t *testing.T) {
	r, d := journalRig(t, storyRing, LogConfig{})
	r.fill(2, 100)
	r.checkpointWithoutEpochs()
	if err := r.step.Truncate(t.Context(), r.id, 2); err != nil {
		t.Fatal(err)
	}
	r.fill(2, 100)
	d = d.Kill(1)
	r.renameOn(d, segment.JournalName(0), "lost")
	r.renameOn(d, r.path(segment.ManifestName), "away")
	r.startAfter(d)
	r.renameOn(d, "away", r.path(segment.ManifestName))
	for range 2 {
		if r.open(); !errors.Is(r.log.failed, ErrCorrupt) {
			t.Fatalf("opens with %d of 6 records and the error %v", r.log.next.offset, r.log.failed)
		}
		d = d.Kill(1)
		r.startAfter(d)
	}
	d = d.Kill(1)
	if err := d.WriteFile(AcceptEndsName, nil); err != nil {
		t.Fatal(err)
	}
	r.startAfter(d)
	if r.open(); r.log.failed != nil {
		t.Error(r.log.failed)
	}
}

// The segments have everything before a truncation begins.
func TestInterruptedTruncationNeedsNoJournal(t *testing.T) {
	r, d := journalRig(t, storyRing, LogConfig{})
	all := r.fill(2, 100)
	err := r.step.onLog(t.Context(), r.id, func(j *job, l *Log) error {
		err := l.waitFlushed(j, l.next.offset)
		l.startTruncation(truncation{recorded: true, offset: 2})
		return errors.Join(err, l.writeManifest(j))
	})
	if err != nil {
		t.Fatal(err)
	}
	d = d.Kill(1)
	r.renameOn(d, segment.JournalName(0), "lost")
	for range 2 {
		r.startAfter(d)
		if r.open(); r.log.failed != nil {
			t.Fatal(r.log.failed)
		}
		r.expect(all[:1], r.readAll(0))
		d = d.Kill(1)
	}
}

// Startup flags the log because it cannot read the manifest. Older releases did so even if they could.
func TestFinishedTruncationLeavesNoUnprovenFlag(t *testing.T) {
	r, d := journalRig(t, storyRing, LogConfig{})
	all := r.fill(2, 100)
	r.checkpointWithoutEpochs()
	err := r.step.onLog(t.Context(), r.id, func(j *job, l *Log) error {
		err := l.waitFlushed(j, l.next.offset)
		l.startTruncation(truncation{recorded: true, offset: 2})
		return errors.Join(err, l.writeManifest(j))
	})
	if err != nil {
		t.Fatal(err)
	}
	d = d.Kill(1)
	r.renameOn(d, segment.JournalName(0), "lost")
	r.renameOn(d, r.path(segment.ManifestName), "away")
	r.startAfter(d)
	r.renameOn(d, "away", r.path(segment.ManifestName))
	d.AddFault(crash.Fault{Kind: disk.Write, Path: "*.checkpoint.new", Err: syscall.ENOSPC})
	if err := r.tryOpen(); !isFull(err) {
		t.Errorf("open while the flag cannot be cleared: %v", err)
	}
	d.ClearFaults()
	r.open()
	want := append(all[:1], r.fill(1, 100)...)
	if r.again(d, 1); r.log.failed != nil {
		t.Fatal(r.log.failed)
	}
	r.expect(want, r.readAll(0))
}
