package engine

import (
	"context"
	"fmt"
	"path"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
)

// Rule 8: the ring is used again only where a durable checkpoint has let go of it. The ring is full here, much waits, and a checkpoint is
// about to let go of its begin. With the rule broken two frames are written at that moment, the second of them over frames that the
// old checkpoint asks for. When the power goes then, neither these nor the first one may be there, and nobody can prove that nothing
// is missing. (One whole frame later the ring vouches for itself, so no other cut shows it.)
func TestRingWaitsForTheCheckpointThatLetsGoOfIt(t *testing.T) {
	checkRingReuse(t, faults{})
}

func checkRingReuse(t *testing.T, f faults) {
	broken := f != faults{}
	b := newBurst(t, storyRing, 60)
	q := &b.step.shards[0].journal
	b.step.shards[0].faults = f
	for n := range b.logs { // nothing rolls, which would wait for a flush
		if err := b.step.Configure(context.Background(), numbered(n), LogConfig{SegmentBytes: 64 << 20}); err != nil {
			t.Fatal(err)
		}
	}
	b.disk.AddFault(crash.Fault{Kind: disk.SyncFilesystem, Effect: crash.Hang}) // no trim makes room
	b.disk.AddFault(crash.Fault{Kind: disk.Flush, Path: "*/*", Effect: crash.Hang})
	for b.round = 1; b.groups[max(0, len(b.groups)-4)].answered > 0; b.round++ {
		b.submit(1000)
		for range 100 {
			b.turn()
		}
	}
	for range 8 { // wait, and become large frames, side by side
		b.submit(1000)
	}
	b.disk.ClearFaults()
	hangs := b.disk.AddFault(crash.Fault{Kind: disk.Write, Path: segment.CheckpointName(0) + "*", Effect: crash.Hang})
	for from, turns := q.liveFrom, 0; hangs.Fired() == 0 && q.liveFrom == from; turns++ {
		if b.turn(); turns > 100_000 {
			t.Fatal("no checkpoint is written")
		}
	}
	noticed := ""
	for turn := 0; turn < 4 && noticed == ""; turn++ {
		for seed := uint64(0); seed < 6 && noticed == ""; seed++ {
			noticed = b.misses(b.disk.Crash(seed))
		}
		b.turn()
	}
	if (noticed != "") != broken {
		t.Errorf("after a power cut: %q", noticed)
	}
	t.Log(noticed)
	b.step.Abandon()
}

// misses starts an engine on what a power cut has left, and says what is wrong with it.
func (b *burst) misses(after *crash.Disk) string {
	b.Helper()
	next := &burst{rig: newRig(b), disk: after, logs: make([]*Log, len(b.logs))}
	next.config, next.tune = b.config, b.tune
	next.on(after)
	next.start()
	defer next.step.Abandon()
	for n, quarantined := range next.openAll() {
		if quarantined {
			return fmt.Sprintf("log %d is fenced: %v", n, next.logs[n].failed)
		}
		answered := 0
		for _, p := range b.groups {
			answered += p.answered
		}
		next.log = next.logs[n]
		if got := len(next.readAll(0)); got < answered {
			return fmt.Sprintf("log %d has %d batches, %d were acknowledged", n, got, answered)
		}
	}
	return ""
}

// A merge that takes a segment out of a log writes its manifest anew. The leader epochs stay in it: the checkpoint says
// that the manifest knows those of all batches up to there, and one with another epoch is damaged.
func TestMergeThatDropsASegmentKeepsTheEpochs(t *testing.T) {
	b := newBurst(t, storyRing, 2)
	b.pass(2 * plan.TrimAge) // the segments have what came so far, and the merge begins behind it
	for range 3 {            // epochs
		b.lead()
		b.submit(100)
		b.settle()
	}
	log := b.logs[1]
	log.remember()          // any reason to write the manifest
	b.pass(6 * time.Second) // a checkpoint
	epochs, known := fmt.Sprint(log.epochs), log.epochsBelow()
	if len(log.epochs) < 3 || known == 0 {
		t.Fatalf("epochs %s are known below %d", epochs, known)
	}
	// The segments get the rest, and no checkpoint says so.
	b.disk.AddFault(crash.Fault{Kind: disk.Open, Path: segment.CheckpointName(0) + "*", Err: syscall.ENOSPC})
	b.pass(2 * plan.TrimAge)
	b.kill(func(d *crash.Disk) {
		// A roll was under way: the segment has its name, and what the one before it got last is gone.
		name := path.Join(numbered(1).String(), segment.ManifestName)
		content, err := d.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		m, err := segment.DecodeManifest(content)
		if err != nil {
			t.Fatal(err)
		}
		next := segment.Summary{BaseOffset: 1000, NextOffset: 1000, MaxTimestamp: -1, MaxTimestampOffset: -1}
		m.Segments = append(m.Segments, next)
		for name, content := range map[string][]byte{name: m.Encode(), path.Join(numbered(1).String(), next.Name(segment.LogSuffix)): make([]byte, 4096)} {
			if err := d.WriteFile(name, content); err != nil {
				t.Fatal(err)
			}
		}
	})
	if quarantined := b.openAll(); quarantined[0] || quarantined[1] {
		t.Fatalf("fenced: %v", quarantined)
	}
	if log = b.logs[1]; len(log.segments) != 1 || fmt.Sprint(log.epochs) != epochs {
		t.Errorf("%d segments, epochs %v, and they were %s", len(log.segments), log.epochs, epochs)
	}
	b.has(1, len(b.sent[1]))
	if _, _, err := b.step.EpochEnd(context.Background(), numbered(1), 1); err != nil {
		t.Error(err)
	}
}
