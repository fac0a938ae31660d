package engine

import (
	"errors"
	"slices"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/internal/base/stages"
	"ringlog/internal/writepolicy"
	"ringlog/record"
)

// classSpy notes the class of each piece that reaches the disk.
type classSpy struct {
	disk.Disk
	pieces *[writepolicy.Classes]int
}

func (d classSpy) Submit(op *disk.Operation) {
	if piece, ok := op.Owner.(*transferPiece); ok {
		d.pieces[piece.transfer.class]++
	}
	d.Disk.Submit(op)
}

func spyOnClasses(s *shard) *[writepolicy.Classes]int {
	spy := classSpy{s.disk, new([writepolicy.Classes]int)}
	s.disk = spy
	return spy.pieces
}

func TestReadsAndTheirReadAheadHaveTheirClass(t *testing.T) {
	for name, c := range map[string]struct {
		background, aside bool
		class             writepolicy.Class
	}{
		"consumer": {false, false, writepolicy.Foreground},
		"search":   {true, false, writepolicy.Background},
		"upload":   {true, true, writepolicy.Background},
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
		if total := pieces[writepolicy.Foreground] + pieces[writepolicy.Background]; total == 0 || pieces[c.class] != total {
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
		if r.pass(scrubFirst + time.Second); pieces[writepolicy.Background] == 0 || pieces[writepolicy.Foreground] > 0 {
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

func TestCompactionIsNotLimitedByLatency(t *testing.T) {
	const segmentBytes, latency = 32 << 20, 20 * time.Millisecond
	device := deviceModel{latency: latency, parallel: 256, megabytes: 1000, operations: 1e5}
	config := LogConfig{SegmentBytes: segmentBytes, RetentionMillis: -1, Compact: true, DirtyRatioMin: 0.01}
	r := newRig(t)
	timed, files := newTimedDevice(device, &r.now), crash.New(crash.Options{Seed: 1})
	r.config, r.cold = config, buffer.NewPool("cold", 64<<20)
	r.opened = func() (disk.Disk, error) { return slowTransfers{files.Sibling(), timed}, nil }
	r.start()
	defer r.close()
	r.open()
	value := string(make([]byte, 300_000)) // batches span the chunks
	for r.log.next.total <= segmentBytes+int64(len(value)) {
		r.produce(keyed(r, "key="+value))
	}
	for r.metrics().Cleans == 0 && r.now < time.Hour {
		next, _ := r.step.NextTimer()
		if len(timed.events) > 0 {
			next = min(next, timed.events[0].at)
		}
		r.now = max(r.now, next)
		timed.runDue()
		r.settle()
	}
	oneTripForEachChunk := 2 * segmentBytes / coldBytesMax * latency
	if m := r.metrics(); m.Cleans != 1 || m.CleanTime > oneTripForEachChunk/2 {
		t.Errorf("%d passes took %v", m.Cleans, m.CleanTime)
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
			var damage *cleanDamage
			if _, position, err := readInChunks(corrupt, chunkBytes); !errors.As(err, &damage) || position != int64(last) {
				t.Fatalf("%s, chunks of %d bytes: stopped at %d, want %d: %v", name, chunkBytes, position, last, err)
			}
		}
	}
}
