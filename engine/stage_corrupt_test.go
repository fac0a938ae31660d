package engine

import (
	"bytes"
	"errors"
	"slices"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/journal"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
	"ringlog/record"
)

// killedWithStagedEntry returns a disk whose staging file has the only copy of three batches, in one entry, and its frame's position.
func killedWithStagedEntry(t *testing.T) (r *rig, d *crash.Disk, staged []record.Batch, at int) {
	r, d = stagingRig(t, relaxedConfig)
	r.pass(time.Second)
	d.AddFault(crash.Fault{Kind: disk.Write, Effect: crash.Hang})
	for i := range uint64(3) {
		staged = append(staged, batchOf(1000+i, 2, 200, r.millis))
		r.submit(staged[i])
	}
	for range 5 {
		if err := r.step.Turn(); err != nil {
			t.Fatal(err)
		}
	}
	d = d.Kill(1)
	content, err := d.ReadFile(segment.StageName(0))
	if at = bytes.Index(content, slices.Concat(staged...)) - journal.HeaderBytes; err != nil || at%plan.BlockBytes != 0 {
		t.Fatalf("the batches are staged at %d: %v", at, err)
	}
	return r, d, staged, at
}

func TestIntactBatchesOfACorruptStagedFrameAreKept(t *testing.T) {
	size := len(batchOf(1001, 2, 200, 1))
	second, table := journal.HeaderBytes+size, journal.HeaderBytes+3*size
	for name, c := range map[string]struct {
		at   int
		mask byte
		kept []int
	}{
		"run in the header":       {24, 0xff, []int{0, 1, 2}},
		"data length":             {68, 0xff, []int{0, 1, 2}},
		"one bit of the log's id": {table + 3, 1, []int{0, 1, 2}},
		"one bit of an offset":    {second + 7, 1, []int{0, 1, 2}},
		"one bit of a length":     {second + 11, 1, []int{0, 1, 2}},
		"one bit of a record":     {second + 100, 1, []int{0, 1, 2}},
		"a byte of a record":      {second + 100, 0xff, []int{0, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			r, d, staged, at := killedWithStagedEntry(t)
			if err := d.Corrupt(segment.StageName(0), int64(at+c.at), c.mask); err != nil {
				t.Fatal(err)
			}
			var kept, want []record.Batch
			for _, i := range c.kept {
				want = append(want, staged[i])
			}
			r.keepTailsIn(&kept)
			r.startAfter(d)
			r.expect(want, kept)
		})
	}
}

func TestBatchOfAnotherLogInATornStagedFrameIsNoSalvage(t *testing.T) {
	r, d, staged, at := killedWithStagedEntry(t)
	other := batchOf(7, 2, 200, r.millis)
	other.SetBaseOffset(staged[1].BaseOffset())
	content, err := d.ReadFile(segment.StageName(0))
	if copy(content[at+journal.HeaderBytes+len(staged[0]):], other); err != nil || len(other) != len(staged[1]) {
		t.Fatal(len(other), err)
	}
	if err := d.WriteFile(segment.StageName(0), content); err != nil {
		t.Fatal(err)
	}
	var kept []record.Batch
	r.keepTailsIn(&kept)
	for run := range uint64(doubtfulFilesMax) {
		if err := d.WriteFile(doubtfulName(100+run), nil); err != nil {
			t.Fatal(err)
		}
	}
	d.AddFault(crash.Fault{Kind: disk.Write, Path: doubtfulPrefix + "*", Err: syscall.ENOSPC})
	r.step.Abandon()
	r.on(d)
	if err := r.tryStart(); !errors.Is(err, syscall.ENOSPC) || len(files(d, spillSuffix+segment.NewSuffix)) > 0 {
		t.Fatalf("startup on a full disk: %v, files %v", err, d.List())
	}
	d.ClearFaults()
	d = d.Kill(1)
	r.on(d)
	r.start()
	if names := files(d, spillSuffix); len(names) != doubtfulFilesMax || slices.Contains(names, doubtfulName(100)) {
		t.Errorf("the disk has %v", names)
	}
	if file, err := d.ReadFile(doubtfulName(2)); len(kept) > 0 || !bytes.Contains(file, staged[0]) || !bytes.Contains(file, staged[2]) {
		t.Errorf("%d batches are salvage, and the file of doubtful ones has %d bytes: %v", len(kept), len(file), err)
	}
}

func TestBatchesOfAFrameWithACorruptTableAreKept(t *testing.T) {
	const tableBytes = 24 // the shortest row
	for at := range int64(tableBytes) {
		r, d, staged, frame := killedWithStagedEntry(t)
		all := slices.Concat(staged...)
		if err := d.Corrupt(segment.StageName(0), int64(frame+journal.HeaderBytes+len(all))+at, 0xff); err != nil {
			t.Fatal(err)
		}
		var kept []record.Batch
		r.keepTailsIn(&kept)
		r.startAfter(d)
		if found := r.doubtfulBatches(d); len(kept) > 0 || !bytes.Equal(found, all) {
			t.Errorf("byte %d of the table: %d batches are salvage, and %d of %d bytes are kept", at, len(kept), len(found), len(all))
		}
	}
}

func TestBatchesOfTheLastJournalFrameAreKeptIfItsTableIsGone(t *testing.T) {
	r, d := journalRig(t, storyRing, LogConfig{})
	sent := r.fill(3, 200)
	d = d.Kill(1)
	content, err := d.ReadFile(segment.JournalName(0))
	if err != nil {
		t.Fatal(err)
	}
	clear(content[bytes.Index(content, sent[2])+len(sent[2]):][:64])
	content[bytes.Index(content, sent[2])-journal.HeaderBytes+24] ^= 0xff // with a corrupt run the frame is never stale
	if err := d.WriteFile(segment.JournalName(0), content); err != nil {
		t.Fatal(err)
	}
	var kept []record.Batch
	r.keepTailsIn(&kept)
	r.startAfter(d)
	if found := r.doubtfulBatches(d); !bytes.Equal(found, sent[2]) {
		t.Errorf("%d of %d bytes are kept", len(found), len(sent[2]))
	}
	d = d.Kill(1)
	r.startAfter(d)
	if names := files(d, spillSuffix); len(names) != 1 {
		t.Errorf("after another crash the disk has %v", names)
	}
}

func TestBatchesAfterACorruptLengthAreKeptWithoutATable(t *testing.T) {
	r, d, staged, frame := killedWithStagedEntry(t)
	for _, at := range []int{10, len(slices.Concat(staged...)) + 3} {
		if err := d.Corrupt(segment.StageName(0), int64(frame+journal.HeaderBytes+at), 0xff); err != nil {
			t.Fatal(err)
		}
	}
	r.startAfter(d)
	if found := r.doubtfulBatches(d); !bytes.Equal(found, slices.Concat(staged[1:]...)) {
		t.Errorf("%d bytes are kept", len(found))
	}
}

func TestStaleFrameWithAnOverwrittenTableLeavesNoFile(t *testing.T) {
	r, d := journalRig(t, storyRing, LogConfig{})
	sent := r.fill(3, 200)
	r.pass(time.Minute) // a checkpoint gives up the frames
	r.fill(1, 200)
	d = d.Kill(1)
	content, _ := d.ReadFile(segment.JournalName(0))
	if err := d.Corrupt(segment.JournalName(0), int64(bytes.Index(content, sent[1])+len(sent[1])), 0xff); err != nil {
		t.Fatal(err)
	}
	r.keepTailsIn(new([]record.Batch))
	r.startAfter(d)
	if names := files(d, spillSuffix); len(names) > 0 {
		t.Errorf("the disk has %v", names)
	}
}

// doubtfulBatches returns the batches that the second run has kept.
func (r *rig) doubtfulBatches(d *crash.Disk) (batches []byte) {
	content, err := d.ReadFile(doubtfulName(2))
	if err != nil {
		content, _ = d.ReadFile(corruptName(2))
	}
	store, _ := journal.StoreOf(content)
	for len(content) > 0 {
		f, err := journal.Parse(content, store)
		if err != nil {
			r.Fatal(err)
		}
		for k := range f.Len() {
			_, data, _ := f.At(k)
			batches = append(batches, data...)
		}
		content = content[f.Bytes():]
	}
	return batches
}

func TestCorruptSpillIsCopiedBeforeItIsReplaced(t *testing.T) {
	for name, at := range map[string]int64{"header": 0, "entry": journal.HeaderBytes + 100} {
		r, d := stagingRig(t, relaxedConfig)
		r.pass(time.Second)
		r.spillJournalEntries()
		r.produceWithHungDevice(d, 2)
		d = d.Kill(1)
		if err := d.Corrupt(spillName(r.id), at, 1); err != nil {
			t.Fatal(err)
		}
		before, _ := d.ReadFile(spillName(r.id))
		d.AddFault(crash.Fault{Kind: disk.Open, Path: "*/" + segment.ManifestName, Err: errInjected})
		r.startAfter(d)
		if kept, err := d.ReadFile(keptSpillName(2, r.id)); err != nil || !bytes.Equal(before, kept) {
			t.Errorf("%s: the copy has %d of %d bytes: %v", name, len(kept), len(before), err)
		}
	}
}

func TestStagedBatchesAfterAnAcceptedEndAreSalvage(t *testing.T) {
	r, d := stagingRig(t, relaxedConfig)
	r.pass(time.Second) // the first batch is in the journal only
	staged := r.produceWithHungDevice(d, 2)
	d = d.Kill(1)
	d.Submit(&disk.Operation{Kind: disk.Unlink, Path: segment.JournalName(0)})
	if done, err := d.Wait(nil, time.Second); err != nil || len(done) != 1 {
		t.Fatal(err, done)
	}
	var kept []record.Batch
	r.keepTailsIn(&kept)
	r.startAfter(d)
	d = d.Kill(1)
	if err := d.WriteFile(AcceptEndsName, nil); err != nil || len(kept) > 0 {
		t.Fatal(err, len(kept))
	}
	r.startAfter(d)
	r.expect(staged, kept)
}

func TestStagedCopyOfACorruptJournaledBatchIsKept(t *testing.T) {
	var batches []record.Batch
	for offset := range int64(3) {
		batches = append(batches, batchOf(1, 1, 100, 1))
		batches[offset].SetBaseOffset(offset)
	}
	journaled := replayEntry{Entry: journal.Entry{LastOffset: 2}, data: slices.Concat(batches[0], batches[2])}
	staged := replayEntry{Entry: journal.Entry{FirstOffset: 1, LastOffset: 1}, data: batches[1], staged: true}
	g := logReplay{entries: []replayEntry{staged}, tail: journalTail{entries: []replayEntry{journaled}}}
	if kept := g.unreplayed(); !slices.EqualFunc(kept, batches, sameBatch) {
		t.Errorf("%d of 3 batches are kept", len(kept))
	}
}

func TestBatchesOfAFailedReplayAreKeptBesideACorruptSpill(t *testing.T) {
	g := logReplay{entries: []replayEntry{{data: batchOf(1, 1, 100, 1)}}, at: 1, unreadable: true, failed: errInjected, tail: journalTail{end: 1}}
	if len(g.unreplayed()) != 1 {
		t.Error("a batch that may not have reached the device is dropped")
	}
}

func TestCorruptSpillIsNotReplacedAfterAFailedReplay(t *testing.T) {
	for name, at := range map[string]int64{"header": 0, "entry": journal.HeaderBytes + 100} {
		t.Run(name, func(t *testing.T) { failReplayOfCorruptSpill(t, at) })
	}
}

func failReplayOfCorruptSpill(t *testing.T, at int64) {
	r, d := stagingRig(t, relaxedConfig)
	r.pass(time.Second) // the first batch is in the journal only
	r.spillJournalEntries()
	staged := r.produceWithHungDevice(d, 2)
	d = d.Kill(1)
	if err := d.Corrupt(spillName(r.id), at, 1); err != nil || len(staged) != 2 {
		t.Fatalf("%d batches were acknowledged: %v", len(staged), err)
	}
	before, _ := d.ReadFile(spillName(r.id))
	var kept []record.Batch
	r.keepTailsIn(&kept)
	d.AddFault(crash.Fault{Kind: disk.Open, Path: "*/" + segment.ManifestName, Err: errInjected})
	r.startAfter(d)
	if after, err := d.ReadFile(spillName(r.id)); err != nil || !bytes.Equal(before, after) || len(kept) < 2 {
		t.Fatalf("the spill has changed, or only %d batches are kept: %v", len(kept), err)
	}
	r.expect(staged, kept[len(kept)-2:])
}

// Such a log is quarantined, and the next run overwrites the journal.
func TestIntactBatchesOfACorruptDurableFrameAreKept(t *testing.T) {
	for name, at := range map[string]int64{"header": 40, "entry": journal.HeaderBytes + 100} {
		r, d := journalRig(t, storyRing, LogConfig{})
		sent := r.fill(3, 200)
		d = d.Kill(1)
		spoil(t, d, frames(t, d)[0].at+at)
		var kept []record.Batch
		r.keepTailsIn(&kept)
		r.startAfter(d)
		if !slices.EqualFunc(kept, sent[:1], sameBatch) {
			t.Errorf("%s: %d batches are kept", name, len(kept))
		}
	}
}

func TestSpillCorrectsAFlippedBitOfTheJournal(t *testing.T) {
	r, d := journalRig(t, storyRing, LogConfig{})
	sent := r.fill(1, 200)
	spoil(t, d, frames(t, d)[0].dataOf(t, r.id)+100)
	r.spillJournalEntries()
	if spill, err := d.ReadFile(spillName(r.id)); !bytes.Contains(spill, sent[0]) {
		t.Errorf("the spill lacks the batch: %v", err)
	}
}

func TestBatchesThatTheNewestKeptFileHasAreNotKeptAgain(t *testing.T) {
	r, d, staged, frame := killedWithStagedEntry(t)
	if err := d.Corrupt(segment.StageName(0), int64(frame+journal.HeaderBytes+len(slices.Concat(staged...))), 0xff); err != nil {
		t.Fatal(err)
	}
	stage, _ := d.ReadFile(segment.StageName(0))
	again := d.Kill(1)
	first := d.Kill(1)
	r.startAfter(first)
	kept, err := first.ReadFile(doubtfulName(2))
	if err = errors.Join(err, again.WriteFile(doubtfulName(1), kept), again.WriteFile(segment.StageName(0), stage)); err != nil {
		t.Fatal(err)
	}
	r.startAfter(again)
	if names := files(again, spillSuffix); !slices.Equal(names, []string{doubtfulName(1)}) {
		t.Errorf("the disk has %v", names)
	}
}

func TestSpillWithACorruptEntryAfterAGapIsNotDeleted(t *testing.T) {
	r, d := journalRig(t, storyRing, LogConfig{})
	r.fill(1, 200)
	batch := batchOf(9, 1, 200, r.millis)
	batch.SetBaseOffset(100)
	entry := replayEntry{Entry: journal.Entry{LogID: r.id, Gen: r.log.gen, PreviousEnd: 100, FirstOffset: 100, LastOffset: 100}, data: batch}
	spill := spillFrames(r.log.shard.journal.store, []replayEntry{entry, entry})
	spill[journal.HeaderBytes+len(batch)+10] ^= 0xff
	r.close()
	d = d.Kill(1)
	if err := d.WriteFile(spillName(r.id), spill); err != nil {
		t.Fatal(err)
	}
	r.keepTailsIn(new([]record.Batch))
	r.on(d)
	r.start()
	if kept, err := d.ReadFile(keptSpillName(2, r.id)); !bytes.Equal(kept, spill) {
		t.Errorf("the disk has %v: %v", files(d, spillSuffix), err)
	}
}

func TestStagingErasesAnOlderHeaderBeforeItCopies(t *testing.T) {
	r, _ := stagingRig(t, relaxedConfig)
	memory := bytes.Repeat([]byte{0xff}, plan.BlockBytes)
	(&stage{shard: r.log.shard}).build(memory, new(logList))
	if !bytes.Equal(memory[:journal.HeaderBytes], make([]byte, journal.HeaderBytes)) {
		t.Error("a kill now would leave the header in front of newer batches")
	}
}
