package engine

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"ringlog/engine/disk/crash"
	"ringlog/engine/journal"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
	"ringlog/record"
)

// overwrite sets a range of a file to one value.
func overwrite(t *testing.T, d *crash.Disk, name string, from, to int64, value byte) {
	t.Helper()
	content, err := d.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	copy(content[from:to], bytes.Repeat([]byte{value}, int(to-from)))
	if err := d.WriteFile(name, content); err != nil {
		t.Fatal(err)
	}
}

func lastFrame(t *testing.T, d *crash.Disk) found {
	return slices.MaxFunc(frames(t, d), func(a, b found) int { return int(a.Sequence) - int(b.Sequence) })
}

// batchesFrom returns the batches of a frame that begin at or after a position in it.
func (f *found) batchesFrom(position int64) (batches []byte) {
	at := int64(journal.HeaderBytes)
	for k := range f.Len() {
		for _, data, _ := f.At(k); len(data) > 0; {
			size := record.Batch(data).SizeBytes()
			if at >= position {
				batches = append(batches, data[:size]...)
			}
			at, data = at+int64(size), data[size:]
		}
	}
	return batches
}

func TestBatchesOfALastFrameWithoutAHeaderAreKept(t *testing.T) {
	for name, c := range map[string]struct {
		from, to int64
		rounds   int
	}{
		"the header":                     {0, journal.HeaderBytes, 3},
		"the first frame of the ring":    {0, journal.HeaderBytes, 1},
		"a sector":                       {0, 512, 3},
		"a block":                        {0, plan.BlockBytes, 3},
		"a block after the ring wrapped": {0, plan.BlockBytes, 70},
		"all but half of the store id":   {16, journal.HeaderBytes, 3},
		"the lengths and a batch":        {40, 512, 3},
	} {
		for _, value := range []byte{0, 0xa5} {
			b := newBurst(t, storyRing, 8)
			keeping(b)
			for b.round = 1; b.round <= c.rounds; b.round++ {
				b.submit(1500)
				b.settle()
			}
			last := lastFrame(t, b.disk)
			want := last.batchesFrom(c.to)
			b.kill(func(d *crash.Disk) { overwrite(t, d, segment.JournalName(0), last.at+c.from, last.at+c.to, value) })
			if got := b.doubtfulBatches(b.disk); len(want) == 0 || !sameBatches(got, want) {
				t.Errorf("%s set to %#x: %d bytes are kept, want %d", name, value, len(got), len(want))
			}
		}
	}
}

func sameBatches(a, b []byte) bool {
	split := func(data []byte) (batches []string) {
		for batch, rest, err := record.Next(data); err == nil; batch, rest, err = record.Next(rest) {
			batches = append(batches, string(batch))
		}
		slices.Sort(batches)
		return batches
	}
	return slices.Equal(split(a), split(b))
}

func TestFrameWithoutAHeaderIsKeptOnce(t *testing.T) {
	b := journaled(t, 3)
	keeping(b)
	last := lastFrame(t, b.disk)
	b.kill(func(d *crash.Disk) { overwrite(t, d, segment.JournalName(0), last.at, last.at+journal.HeaderBytes, 0) })
	if len(b.doubtfulBatches(b.disk)) == 0 || b.disk.WriteFile(doubtfulName(2), nil) != nil { // an equal file is not written again
		t.Fatal("nothing is kept")
	}
	if b.kill(nil); len(files(b.disk, spillSuffix)) > 1 {
		t.Errorf("the next startup leaves %v", files(b.disk, spillSuffix))
	}
}

func TestFrameWithoutAHeaderAndWithAnUnknownLogIsKept(t *testing.T) {
	b := journaled(t, 1)
	keeping(b)
	last := lastFrame(t, b.disk)
	want := last.batchesFrom(0)
	b.kill(func(d *crash.Disk) {
		overwrite(t, d, segment.JournalName(0), last.at, last.at+journal.HeaderBytes, 0)
		spoil(t, d, last.at+int64(journal.HeaderBytes+len(want)))
	})
	if got := b.doubtfulBatches(b.disk); !bytes.Equal(got, want) {
		t.Errorf("%d bytes are kept, want %d", len(got), len(want))
	}
}

func TestStagedFrameWithoutAHeaderIsKept(t *testing.T) {
	r, d, staged, at := killedWithStagedEntry(t)
	overwrite(t, d, segment.StageName(0), int64(at), int64(at+journal.HeaderBytes+100), 0)
	r.keepTailsIn(new([]record.Batch))
	r.startAfter(d)
	if got, want := r.doubtfulBatches(d), slices.Concat(staged[1:]...); !bytes.Equal(got, want) {
		t.Errorf("%d bytes are kept, want %d", len(got), len(want))
	}
}

// Frames of varying lengths leave the ends of older frames after the last one.
func TestRemainsOfEarlierLapsAreNotKept(t *testing.T) {
	b := newBurst(t, storyRing, 8)
	keeping(b)
	for run := range 12 {
		for range 60 - 5*run {
			b.round++
			b.submit(500 + b.round*977%4000)
			b.settle()
		}
		if b.kill(nil); len(files(b.disk, spillSuffix)) > 0 {
			t.Fatalf("run %d leaves %v", run, files(b.disk, spillSuffix))
		}
		b.openAll()
		b.lead()
	}
}

func TestLastFrameIsFoundAfterACorruptTrimmedOne(t *testing.T) {
	b := newBurst(t, storyRing, 8)
	keeping(b)
	var last found
	for checkpointed := false; !checkpointed; {
		b.round++
		b.submit(1500)
		b.settle()
		content, _ := b.disk.ReadFile(segment.CheckpointName(0))
		p, err := segment.DecodeCheckpoint(content)
		if last = lastFrame(t, b.disk); err != nil || b.round > 200 {
			t.Fatal("no checkpoint gives up all frames but the last: ", err)
		}
		if checkpointed = p.From == last.Sequence && p.From > 1; b.round == 3 {
			b.pass(time.Hour)
		}
	}
	want := last.batchesFrom(0)
	b.kill(func(d *crash.Disk) {
		overwrite(t, d, segment.JournalName(0), last.at-plan.BlockBytes, last.at+journal.HeaderBytes, 0xa5)
	})
	if got := b.doubtfulBatches(b.disk); !sameBatches(got, want) {
		t.Errorf("%d bytes are kept, want %d", len(got), len(want))
	}
}

// Later laps can leave a frame without its first block at the start of a gap.
func TestRemainsOfALostOrDeletedLogAreNotKept(t *testing.T) {
	var builder journal.Builder
	builder.Begin(make([]byte, 4*plan.BlockBytes))
	first, second := batchOf(1, 1, 5000, 1), batchOf(2, 1, 100, 1)
	second.SetBaseOffset(1)
	builder.Entry(journal.Entry{LogID: numbered(0), Gen: 1, LastOffset: 1})
	builder.Append(first)
	builder.Append(second)
	data := builder.Finish(journal.Header{Sequence: 1})
	clear(data[:plan.BlockBytes])
	remains := journal.FindHeaderless(data)
	for name, c := range map[string]struct {
		logs []segment.CheckpointLog
		kept bool
	}{
		"deleted":          {},
		"checkpointed":     {logs: []segment.CheckpointLog{{LogID: numbered(0), Gen: 1, Durable: 2}}},
		"truncated":        {logs: []segment.CheckpointLog{{LogID: numbered(0), Gen: 2}}},
		"not checkpointed": {logs: []segment.CheckpointLog{{LogID: numbered(0), Gen: 1, Durable: 1}}, kept: true},
	} {
		m := journalReplay{shard: new(shard), boot: new(boot), byID: map[LogID]*logReplay{}}
		m.shard.checkpointer.setLoaded(c.logs)
		m.takeCorrupt(nil, []journal.Frame{remains[0].Clone()})
		if kept := len(m.logs) > 0 && len(m.logs[0].tail.doubtful) > 0; kept != c.kept || len(m.unassigned) > 0 {
			t.Errorf("%s: kept %t, %d entries without a log", name, kept, len(m.unassigned))
		}
	}
}

func TestGapIncludesOneBlockOfZeros(t *testing.T) {
	var g gapFinder
	g.begin(0)
	for i, first := range []byte{1, 0, 0} {
		block := make([]byte, plan.BlockBytes)
		block[0] = first
		g.skip(int64(i)*plan.BlockBytes, block)
	}
	if g.end(); !slices.Equal(g.gaps, []gap{{0, 2 * plan.BlockBytes}}) {
		t.Errorf("gaps: %v", g.gaps)
	}
}
