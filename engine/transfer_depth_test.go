package engine

import (
	"fmt"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/record"
)

// delayedDisk delays the transfers of a running shard, and counts them.
type delayedDisk struct {
	disk.Disk
	device                *timedDevice
	inFlight, peak, total int
}

func delayTransfers(r *rig, s *shard, latency time.Duration) *delayedDisk {
	model := deviceModel{latency: latency, parallel: 256, megabytes: 1000, operations: 1e5}
	d := &delayedDisk{Disk: s.disk, device: newTimedDevice(model, &r.now)}
	s.disk = d
	return d
}

func (d *delayedDisk) Submit(op *disk.Operation) {
	if _, ok := op.Owner.(*transferPiece); !ok {
		d.Disk.Submit(op)
		return
	}
	bytes := op.Bytes()
	d.total += bytes
	d.inFlight += bytes
	d.peak = max(d.peak, d.inFlight)
	d.device.request(bytes, func() {
		d.inFlight -= bytes
		d.Disk.Submit(op)
	})
}

// runUntil advances the clock in steps of a millisecond.
func (d *delayedDisk) runUntil(r *rig, done func() bool) {
	r.Helper()
	for began := r.now; !done(); r.now += time.Millisecond {
		if r.now-began > time.Minute {
			r.Fatal("no end")
		}
		d.device.runDue()
		if err := r.step.Turn(); err != nil {
			r.Fatal(err)
		}
		r.settle()
	}
}

// read returns the batches of one fetch.
func (d *delayedDisk) read(r *rig, offset int64, upload bool) []record.Batch {
	r.Helper()
	done := false
	read := &Read{BytesMax: 1 << 20, BytesMin: 1, Background: upload, Aside: upload, Done: func(*Read) { done = true }}
	read.Parts = []ReadPart{{Log: r.log, Offset: offset, BytesMax: 1 << 20}}
	r.step.Read(read)
	d.runUntil(r, func() bool { return done })
	defer read.Release()
	if part := &read.Parts[0]; part.Err != nil || part.Bytes == 0 {
		r.Fatalf("at %d: %d bytes, %v", offset, part.Bytes, part.Err)
	}
	return copyBatches(r, &read.Parts[0])
}

// newBacklogRig has a log of about 30 MB on the first of two disks, and none of it in memory.
func newBacklogRig(t *testing.T, batchBytes int) (*moveRig, []record.Batch) {
	r := &moveRig{rig: &rig{TB: t, millis: 1_700_000_000_000, id: LogID{0xab, 1}}, shards: 1, oracle: newOracle()}
	r.config = LogConfig{SegmentBytes: 16 << 20, RetentionMillis: -1}
	r.tail, r.cold = buffer.NewPool("tail", 16<<20), buffer.NewPool("cold", 128<<20)
	r.disks = [2]*crash.Disk{crash.New(crash.Options{Seed: 1}), crash.New(crash.Options{Seed: 2})}
	r.boot(bothDisks)
	t.Cleanup(func() { r.step.Abandon() })
	r.open()
	var all []record.Batch
	for r.log.next.total < 30e6 {
		all = append(all, r.fill(1, batchBytes)...)
	}
	r.pass(2 * time.Second)
	r.evictAll()
	return r, all
}

func TestReadAheadFillsTheWindowOfASlowDevice(t *testing.T) {
	for _, c := range []struct {
		latency    time.Duration
		batchBytes int
		upload     bool
	}{
		{200 * time.Millisecond, 3500, false},
		{200 * time.Millisecond, 150_000, false},
		{200 * time.Millisecond, 30_000, true},
		{time.Millisecond, 30_000, false},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			r, all := newBacklogRig(t, c.batchBytes)
			d := delayTransfers(r.rig, r.log.shard, c.latency)
			var got []record.Batch
			for offset := int64(0); offset < r.log.next.offset; offset = got[len(got)-1].LastOffset() + 1 {
				got = append(got, d.read(r.rig, offset, c.upload)...)
			}
			r.expect(all, got)
			if slow := c.latency > time.Millisecond; slow && d.peak < 4<<20 || !slow && d.peak > coldBytesMax {
				t.Errorf("%d bytes were in flight", d.peak)
			}
			if stored := int(r.log.next.total); d.total > stored*5/4 {
				t.Errorf("%d bytes were read for %d", d.total, stored)
			}
			if hits := r.metrics().ColdHitBytes; hits > r.log.next.total/8 {
				t.Errorf("%d bytes of a first read count as cache hits", hits)
			}
			d.runUntil(r.rig, func() bool { return r.log.streams == nil && r.log.jobs == 0 })
			if q := &r.log.shard.reads.cold.streams; q.held != 0 || q.loading != 0 || r.coldHeld() != 0 {
				t.Errorf("%d bytes are still held and %d reserved", q.held, q.loading)
			}
		})
	}
}

func TestMoveFillsTheWindowOfASlowDisk(t *testing.T) {
	for slow, name := range []string{"source", "target"} {
		t.Run(name, func(t *testing.T) {
			r, all := newBacklogRig(t, 100_000)
			d := delayTransfers(r.rig, r.step.volumes[slow].shards[0], 200*time.Millisecond)
			r.moveTo(1)
			d.runUntil(r.rig, func() bool { return !r.moving() })
			if r.log.Disk() != 1 || d.peak < 3<<20 {
				t.Fatalf("the log is on disk %d, and %d bytes were in flight", r.log.Disk(), d.peak)
			}
			d.device.latency = 0
			var got []record.Batch
			for offset := int64(0); offset < r.log.next.offset; offset = got[len(got)-1].LastOffset() + 1 {
				got = append(got, d.read(r.rig, offset, false)...)
			}
			r.expect(all, got)
		})
	}
}

func TestLaggingReaderGainsOnASaturatedDisk(t *testing.T) {
	r := newWriteRig(t, jitteryVolume, bulkLoad)
	for _, l := range r.targets {
		l.streamCount = 1
	}
	moved := r.startTransfers(consumers)
	r.run(bulkLoad, 3*time.Second)
	if got := r.runMixed(bulkLoad, 2*time.Second, moved); got.moved[0] < 1.4*got.megabytes || got.megabytes < jitteryVolume.megabytes/5 {
		t.Error(got)
	}
}
