package engine

import (
	"errors"
	"slices"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
)

func TestStartupOnAFullDiskMakesNoNeedlessCopies(t *testing.T) {
	const shards, capacity = 8, 8 << 20
	for name, c := range map[string]struct {
		listedBy    int
		lostJournal bool
	}{"copies of an interrupted startup": {listedBy: shards}, "newly unproven": {listedBy: 1, lostJournal: true}} {
		t.Run(name, func(t *testing.T) {
			r, d := newRig(t), crash.New(crash.Options{Seed: 1, BytesMax: capacity})
			r.tune = func(o *Options) { o.Shards, o.JournalBytes = shards, 0 }
			r.on(d)
			r.start()
			r.pass(time.Second)
			d = d.Kill(1)
			last := segment.Checkpoint{Run: 1, From: 1, Journaling: c.lostJournal}
			for n := range 2000 {
				last.Logs = append(last.Logs, segment.CheckpointLog{LogID: numbered(n)})
			}
			err := d.WriteFile(segment.CheckpointName(0)+segment.NewSuffix, last.Encode())
			for n := range c.listedBy {
				err = errors.Join(err, d.WriteFile(segment.CheckpointName(n), last.Encode()))
			}
			if err := errors.Join(err, d.WriteFile("others", make([]byte, capacity-d.BytesUsed()))); err != nil {
				t.Fatal(err)
			}
			r.startAfter(d)
			if kept := r.step.shards[0].checkpointer.loaded; len(kept) != len(last.Logs) || kept[0].Unproven != c.lostJournal {
				t.Errorf("%d of %d entries are kept, unproven disks %v", len(kept), len(last.Logs), r.step.UnprovenDisks())
			}
		})
	}
}

// The log has moved from shard 1 to shard 0, whose checkpoint is corrupt. Shard 1's and the placement table are older.
func TestInterruptedStartupDoesNotReviveOutdatedEpochs(t *testing.T) {
	s := emptyCheckpointedScene(t, LogConfig{}, 0).add(1000, 2, 4)
	older, err := s.disk.ReadFile(segment.CheckpointName(0))
	s.all = append(s.all, s.fill(2, 1000)...)
	s.leadUnder(6)
	s.all = append(s.all, s.fill(1, 1000)...) // a second batch would show that the entry is outdated
	s.want = s.log.epochs
	before := s.disk.Kill(1)
	s.step.Abandon()
	table := segment.Placement{Shards: 2, Logs: []segment.Placed{{LogID: s.id, Shard: 1}}}
	if err := errors.Join(err, before.WriteFile(segment.CheckpointName(0), make([]byte, disk.BlockBytes)),
		before.WriteFile(segment.CheckpointName(1), older), before.WriteFile(segment.PlacementName, table.Encode())); err != nil {
		t.Fatal(err)
	}
	s.tune = func(o *Options) { o.Shards, o.JournalBytes = 2, 0 }
	for seed := range uint64(40) {
		d := before.Crash(seed)
		d.AddFault(crash.Fault{Kind: disk.SyncDirectory, Path: ".", Err: syscall.EIO})
		if s.on(d); s.tryStart() == nil {
			t.Fatal("startup was not interrupted")
		}
		d = d.Crash(seed)
		d.ClearFaults()
		s.on(d)
		s.start()
		s.open()
		s.expectHistory(0)
		s.step.Abandon()
	}
}

func TestChangedEntryIsCopiedToTheCheckpointsThatItDependsOn(t *testing.T) {
	r := &reshardRig{rig: newRig(t)}
	r.configure(crash.New(crash.Options{Seed: 1}), 3)
	r.start()
	defer r.close()
	for name, c := range map[string]struct{ listed, journaled, unreliable, want []int }{
		"own shard only":     {listed: []int{0}, journaled: []int{0}},
		"new shard":          {listed: []int{1}, want: []int{1, 2}},
		"another checkpoint": {listed: []int{0, 2}, want: []int{2}},
		"another journal":    {listed: []int{0}, journaled: []int{1}, want: []int{1}},
		"another unreliable": {listed: []int{0}, unreliable: []int{1}},
		"both unreliable":    {listed: []int{0}, unreliable: []int{0, 1}, want: []int{1}},
	} {
		g := new(logReplay)
		b := &boot{volume: r.step.volumes[0], checkpoints: []bootCheckpoint{{shard: 0}, {shard: 1}, {shard: 2}}, merged: []segment.CheckpointLog{{Unproven: true}}}
		m := journalReplay{boot: b, logs: []*logReplay{g}}
		for _, n := range c.listed {
			b.checkpoints[n].content.Logs = []segment.CheckpointLog{{}}
		}
		for _, n := range c.journaled {
			g.entries = append(g.entries, replayEntry{at: place{ring: &ring{shard: n}}})
		}
		for _, n := range c.unreliable {
			m.rings = append(m.rings, &ring{shard: n})
		}
		for n, copies := range m.copies() {
			if len(copies) > 0 != slices.Contains(c.want, n) {
				t.Errorf("%s: shard %d gets %d copies", name, n, len(copies))
			}
		}
	}
}
