package engine

import (
	"errors"
	"slices"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/scheduler"
	"ringlog/internal/base/stages"
	"ringlog/record"
)

// classSpy notes the class of each piece that reaches the disk.
type classSpy struct {
	disk.Disk
	pieces *[scheduler.Classes]int
}

func (d classSpy) Submit(op *disk.Operation) {
	if piece, ok := op.Owner.(*transferPiece); ok {
		d.pieces[piece.class]++
	}
	d.Disk.Submit(op)
}

func spyOnClasses(s *shard) *[scheduler.Classes]int {
	spy := classSpy{s.disk, new([scheduler.Classes]int)}
	s.disk = spy
	return spy.pieces
}

func TestReadsAndTheirReadAheadHaveTheirClass(t *testing.T) {
	for name, c := range map[string]struct {
		background, aside bool
		class             scheduler.Class
	}{
		"consumer": {false, false, scheduler.Foreground},
		"search":   {true, false, scheduler.Background},
		"upload":   {true, true, scheduler.Background},
	} {
		r, _ := behind(t, 100, 60_000)
		pieces := spyOnClasses(r.log.shard)
		for offset := int64(0); offset < 50; {
			read := &Read{BytesMax: 1 << 20, BytesMin: 1, Background: c.background, Aside: c.aside, Done: func(*Read) {}}
			read.Parts = []ReadPart{{Log: r.log, Offset: offset, BytesMax: 1 << 20}}
			r.step.Read(read)
			r.settle()
			batches := copyBatches(r, &read.Parts[0])
			offset = batches[len(batches)-1].LastOffset() + 1
			read.Release()
		}
		if total := pieces[scheduler.Foreground] + pieces[scheduler.Background]; total == 0 || pieces[c.class] != total {
			t.Errorf("%s: pieces by class: %v", name, *pieces)
		}
		if readAhead := r.metrics().AheadBytes > 0; readAhead == c.aside || (r.log.backgroundCost() > 0) != c.aside {
			t.Errorf("%s: read ahead: %t, background cost: %d", name, readAhead, r.log.backgroundCost())
		}
	}
}

func TestCompactionAndScrubAreBackgroundWork(t *testing.T) {
	compacting, _ := crashRig(t, compacted(), nil)
	compacting.fillKeys(200, 7)
	scrubbed, _, _ := restedRig(t, 400, scrubbing(4<<20))
	for name, r := range map[string]*rig{"compaction": compacting, "scrub": scrubbed} {
		pieces := spyOnClasses(r.log.shard)
		if r.pass(scrubFirst + time.Second); pieces[scheduler.Background] == 0 || pieces[scheduler.Foreground] > 0 {
			t.Errorf("%s: pieces by class: %v", name, *pieces)
		}
	}
}

func TestDeletionHasItsShareOfABusyDevice(t *testing.T) {
	freed := func(load writeLoad) (megabytes float64, appends writeResult) {
		r := newWriteRig(t, smallVolume, load)
		bytes := new(int64)
		r.step.shards[0].startWork(stages.Deletion, "remove", func(j *job) {
			for j.pauseRemoval(removeStep) == nil {
				*bytes += removeStep
			}
		})
		r.run(load, time.Second)
		got := r.runMixed(load, time.Second, bytes)
		return got.moved[0], got.writeResult
	}
	if got, _ := freed(trickle); got < 0.9*removeRate/1e6/removePause.Seconds() {
		t.Errorf("%.0f MB/s are freed on a nearly idle device", got)
	}
	if got, appends := freed(bulkLoad); got < 1.5*appends.megabytes || got > 3*appends.megabytes {
		t.Errorf("%.0f MB/s are freed beside %v", got, appends)
	}
}

const distantSegmentBytes, distantLatency = 32 << 20, 20 * time.Millisecond

// distantRig has one large segment to compact, on a device whose transfers take distantLatency.
type distantRig struct {
	*rig
	device *timedDevice
}

func newDistantRig(t *testing.T, tune func(*Options)) distantRig {
	r := distantRig{rig: newRig(t)}
	r.device = newTimedDevice(deviceModel{latency: distantLatency, parallel: 256, megabytes: 1000, operations: 1e5}, &r.now)
	files := crash.New(crash.Options{Seed: 1})
	r.config = LogConfig{SegmentBytes: distantSegmentBytes, RetentionMillis: -1, Compact: true, DirtyRatioMin: 0.01}
	r.cold, r.tune = buffer.NewPool("cold", 64<<20), tune
	r.opened = func() (disk.Disk, error) { return slowTransfers{files.Sibling(), r.device}, nil }
	r.start()
	t.Cleanup(func() { r.step.Abandon(); r.cold.Close() })
	r.open()
	value := string(make([]byte, 300_000)) // batches span the chunks
	for r.log.next.total <= distantSegmentBytes+int64(len(value)) {
		r.produce(keyed(r.rig, "key="+value))
	}
	return r
}

func (r distantRig) runUntil(done func() bool) {
	r.Helper()
	for !done() {
		next, _ := r.step.NextTimer()
		if len(r.device.events) > 0 {
			next = min(next, r.device.events[0].at)
		}
		if r.now = max(r.now, next); r.now > time.Hour {
			r.Fatal("no end")
		}
		r.device.runDue()
		r.settle()
	}
}

func TestCompactionIsNotLimitedByLatency(t *testing.T) {
	r := newDistantRig(t, nil)
	r.runUntil(func() bool { return r.metrics().Cleans > 0 })
	oneTripForEachChunk := 2 * distantSegmentBytes / coldBytesMax * distantLatency
	if took := r.metrics().CleanTime; took > oneTripForEachChunk/2 {
		t.Errorf("the pass took %v", took)
	}
}

func TestCompactionReadsAheadWithinItsThrottle(t *testing.T) {
	r := newDistantRig(t, func(o *Options) { o.CleanBytesPerSecond = coldBytesMax })
	read := &r.log.shard.counters.cleanReadBytes
	r.runUntil(func() bool { return read.Load() > 0 })
	began := r.now
	r.runUntil(func() bool { return read.Load() >= 5*coldBytesMax })
	if took := r.now - began; took < 4*time.Second || took > 5*time.Second {
		t.Errorf("four more chunks took %v", took)
	}
}

func TestInterruptedCompactionKeepsMemoryThatTheDeviceUses(t *testing.T) {
	r := newDistantRig(t, nil)
	s := r.log.shard
	r.runUntil(func() bool { return s.counters.cleanReadBytes.Load() > 0 })
	r.log.HoldCompaction(true)
	r.runUntil(func() bool { return !s.cleaner.running })
	if inFlight := s.queue.policy.TransfersInFlight(); inFlight > 0 || r.cold.InUseBytes() > 0 {
		t.Errorf("the pass has ended with %d bytes in flight, and %d in use", inFlight, r.cold.InUseBytes())
	}
}

func TestCompactionIsForegroundWorkWhenSpaceRunsOut(t *testing.T) {
	r, _ := crashRig(t, compacted(), nil)
	r.fillKeys(200, 7)
	r.log.shard.relief.recentUntil = time.Hour
	pieces := spyOnClasses(r.log.shard)
	if r.pass(time.Minute); pieces[scheduler.Background] > 0 || pieces[scheduler.Foreground] == 0 {
		t.Errorf("pieces by class: %v", *pieces)
	}
}

func TestCorruptionScanIsForegroundWork(t *testing.T) {
	r, d, _ := restedRig(t, 60, scrubbing(1<<20))
	if err := d.Corrupt(r.path(r.log.segments[0].name), 300, 0x04); err != nil {
		t.Fatal(err)
	}
	pieces := spyOnClasses(r.log.shard)
	if r.pass(scrubFirst + 5*time.Second); r.metrics().Corruptions != 1 || pieces[scheduler.Foreground] == 0 {
		t.Errorf("%d corruptions, pieces by class: %v", r.metrics().Corruptions, *pieces)
	}
}

// slowTransfers passes only transfers through a timedDevice.
type slowTransfers struct {
	*crash.Disk
	device *timedDevice
}

func (d slowTransfers) Submit(op *disk.Operation) {
	if _, ok := op.Owner.(*transferPiece); ok {
		d.device.request(op.Bytes(), func() { d.Disk.Submit(op) })
	} else {
		d.Disk.Submit(op)
	}
}

// readInChunks returns the batches that a cleanReader finds in a segment, and where it has stopped.
func readInChunks(segment []byte, chunkBytes int) (found []byte, position int64, err error) {
	r := cleanReader{end: int64(len(segment)), add: func(b record.Batch) error {
		found = append(found, b...)
		return nil
	}}
	for chunk := range slices.Chunk(segment, chunkBytes) {
		if err = r.run(chunk); err != nil {
			break
		}
	}
	return found, r.position, err
}

func TestCleanReaderJoinsBatchesAcrossChunks(t *testing.T) {
	var segment []byte
	var last int
	for i, size := range []int{10, 300, 1, 150} {
		batch := batchOf(uint64(i), 1, size, 1)
		batch.SetBaseOffset(int64(i))
		last, segment = len(segment), append(segment, batch...)
	}
	flipped, zeroed := slices.Clone(segment), slices.Clone(segment)
	flipped[len(flipped)-1] ^= 1
	clear(zeroed[last:])
	for chunkBytes := 1; chunkBytes <= len(segment); chunkBytes++ {
		if found, _, err := readInChunks(segment, chunkBytes); err != nil || !slices.Equal(found, segment) {
			t.Fatalf("chunks of %d bytes: %d of %d bytes found: %v", chunkBytes, len(found), len(segment), err)
		}
		for name, corrupt := range map[string][]byte{
			"flipped": flipped, "zeroed": zeroed, "short batch": segment[:len(segment)-1], "short header": segment[:last+5],
		} {
			var damage *cleanCorruption
			if _, position, err := readInChunks(corrupt, chunkBytes); !errors.As(err, &damage) || position != int64(last) {
				t.Fatalf("%s, chunks of %d bytes: stopped at %d, want %d: %v", name, chunkBytes, position, last, err)
			}
		}
	}
}

func TestAppendsEarnAMoveItsShare(t *testing.T) {
	r := newMoveRig(t, LogConfig{}, 1, 1)
	r.moveTo(1)
	earned := false
	for r.moving() {
		earned = earned || r.log.backgroundCost() == scheduler.MoveCost
		r.turn()
	}
	if after := r.log.backgroundCost(); !earned || after != 0 {
		t.Errorf("earned during the move: %t; the cost after it is %d", earned, after)
	}
	r.stop()
}

func TestStoppedCompactionFinishesItsTransferInTheForeground(t *testing.T) {
	r := newDistantRig(t, nil)
	s := r.log.shard
	pieces := spyOnClasses(s)
	r.runUntil(func() bool { return pieces[scheduler.Background] > 0 })
	r.log.HoldCompaction(true)
	if r.settle(); s.transfers.queues[scheduler.Background].count > 0 || s.transfers.queues[scheduler.Foreground].count == 0 {
		t.Error("the waiting read has stayed background work")
	}
}
