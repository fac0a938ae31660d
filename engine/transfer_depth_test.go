package engine

import (
	"fmt"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/scheduler"
	"ringlog/engine/segment"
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

// reader is who a Read is for.
type reader struct{ background, aside bool }

var (
	consumerReads = reader{}
	uploadReads   = reader{background: true, aside: true}
	repairReads   = reader{aside: true}
)

// read returns the batches of one fetch.
func (d *delayedDisk) read(r *rig, offset int64, by reader) []record.Batch {
	r.Helper()
	done := false
	read := &Read{BytesMax: 1 << 20, BytesMin: 1, Background: by.background, Aside: by.aside, Done: func(*Read) { done = true }}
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
		by         reader
	}{
		{200 * time.Millisecond, 3500, consumerReads},
		{200 * time.Millisecond, 150_000, consumerReads},
		{200 * time.Millisecond, 30_000, uploadReads},
		{200 * time.Millisecond, 30_000, repairReads},
		{time.Millisecond, 30_000, consumerReads},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			r, all := newBacklogRig(t, c.batchBytes)
			d := delayTransfers(r.rig, r.log.shard, c.latency)
			var got []record.Batch
			for offset := int64(0); offset < r.log.next.offset; offset = got[len(got)-1].LastOffset() + 1 {
				got = append(got, d.read(r.rig, offset, c.by)...)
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
			d.runUntil(r.rig, func() bool { return r.log.streams == nil && !r.log.held(holdJob) })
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
				got = append(got, d.read(r.rig, offset, consumerReads)...)
			}
			r.expect(all, got)
		})
	}
}

func TestMoveSurvivesALossOfBandwidthDuringALargeChunk(t *testing.T) {
	r, _ := newBacklogRig(t, 100_000)
	d := delayTransfers(r.rig, r.log.shard, 200*time.Millisecond)
	r.moveTo(1)
	d.runUntil(r.rig, r.moving)
	m := r.step.mover.running[0]
	d.runUntil(r.rig, func() bool { return len(m.buffers[0]) >= 4<<20 && d.inFlight > 0 })
	healthy, slowUntil := d.device.deviceModel, r.now+moveStall+10*time.Second
	d.device.megabytes = 0.06
	d.runUntil(r.rig, func() bool { return r.now > slowUntil })
	d.device.deviceModel = healthy
	if !r.moving() {
		t.Fatalf("the move has ended, and the log is on disk %d", r.log.Disk())
	}
}

func TestMoveReturnsMemoryWhenOthersStart(t *testing.T) {
	r, _ := newBacklogRig(t, 100_000)
	m, q, s := new(dirMove), &r.step.mover, r.log.shard
	defer func() { q.running = nil }()
	m.source.depth.Store(moveChunkBytesMax)
	for range movesMax {
		q.running = append(q.running, m)
		size := m.chunkBytes(s)
		held := max(size, int64(len(m.buffers[0])))
		if all := 2 * held * int64(len(q.running)); size <= moveChunkBytes || all > r.cold.LimitBytes()/moveMemoryShare {
			t.Fatalf("%d moves have chunks of %d bytes, and hold %d", len(q.running), size, all)
		}
		m.buffers[0] = make([]byte, size)
	}
}

func TestScrubKeepsItsRateOnASlowDevice(t *testing.T) {
	r, _ := newBacklogRig(t, 100_000)
	s := r.log.shard
	d := delayTransfers(r.rig, s, 200*time.Millisecond)
	s.scrubber.plan.BytesPerSecond = 8 << 20
	began := r.now
	s.scrubber.expire(s)
	d.runUntil(r.rig, func() bool { return !s.scrubber.running })
	m, took := r.metrics(), r.now-began
	if rate := float64(m.ScrubDoneBytes) / took.Seconds(); m.ScrubDoneBytes != r.log.sealedBytes() || m.Corruptions != 0 || rate < 4<<20 {
		t.Errorf("%d of %d bytes were scrubbed in %v, with %d corruptions", m.ScrubDoneBytes, r.log.sealedBytes(), took, m.Corruptions)
	}
}

// roundTripDisk lets a round trip pass whenever a shard collects operations, also during startup.
type roundTripDisk struct {
	disk.Disk
	now          *time.Duration
	latency      time.Duration
	largestWrite int // of the transfers, in pieces
}

func (d *roundTripDisk) Submit(op *disk.Operation) {
	if piece, ok := op.Owner.(*transferPiece); ok && op.Kind == disk.Write {
		d.largestWrite = max(d.largestWrite, len(piece.transfer.pieces))
	}
	d.Disk.Submit(op)
}

func (d *roundTripDisk) Wait(finished []*disk.Operation, timeout time.Duration) ([]*disk.Operation, error) {
	if d.InFlight() > 0 {
		*d.now += d.latency
	}
	return d.Disk.Wait(finished, timeout)
}

func TestJournalReplayTakesLargeStepsOnASlowDevice(t *testing.T) {
	for latency, slow := range map[time.Duration]bool{200 * time.Millisecond: true, time.Millisecond: false} {
		r, files := crashRig(t, LogConfig{RetentionMillis: -1}, func(o *Options) { o.JournalBytes = 32 << 20 })
		all := r.fill(400, 20_000)
		d := &roundTripDisk{Disk: files.Crash(1), now: &r.now, latency: latency}
		r.step.Abandon()
		r.opened = func() (disk.Disk, error) { return d, nil }
		r.start()
		d.latency = 0
		r.open()
		r.expect(all, r.readAll(0))
		if large := d.largestWrite > 4; large != slow || r.log.shard.transfers.stepHolders[scheduler.Foreground] != nil {
			t.Errorf("at %v, the largest write had %d pieces; steps are held by %v", latency, d.largestWrite, r.log.shard.transfers.stepHolders)
		}
		r.close()
	}
}

// chase gives each heavy log so many streams.
func (r *writeRig) chase(readers int, class scheduler.Class) {
	for _, l := range r.targets {
		for range readers {
			l.streams = &stream{class: class, nextOfLog: l.streams}
		}
		r.Cleanup(func() { l.streams = nil })
	}
}

func TestLaggingReadersGainOnASaturatedDisk(t *testing.T) {
	for _, c := range []struct {
		readers     int
		class       scheduler.Class
		least, most float64 // bytes read for each appended one
	}{
		{0, scheduler.Foreground, 0.5, 1.3},
		{1, scheduler.Foreground, 1.4, 2.5},
		{3, scheduler.Foreground, 3.1, 5},
		{3, scheduler.Background, 0.5, 1.3},
	} {
		appends := bulkLoad.with(func(l *writeLoad) { l.lightRate = 100 })
		r := newWriteRig(t, jitteryVolume, appends)
		r.chase(c.readers, c.class)
		moved := r.startTransfers(consumers)
		r.run(appends, 3*time.Second)
		got := r.runMixed(appends, 2*time.Second, moved)
		t.Log(c, got, got.lightP99)
		if ratio := got.moved[0] / got.megabytes; ratio < c.least || ratio > c.most || got.megabytes < jitteryVolume.megabytes/8 {
			t.Errorf("%v: %v", c, got)
		}
		if bound, _ := jitteryVolume.lightBounds(appends); got.lightP50 > bound*3/2 {
			t.Errorf("%v: %v, want a light p50 of %v", c, got, bound*3/2)
		}
	}
}

func TestPauseLimitFollowsTheSlowerDisk(t *testing.T) {
	const s = time.Second
	for trip, want := range map[time.Duration][pauseTries]time.Duration{
		3 * time.Millisecond:   {s, 2 * s, 4 * s, 8 * s},
		200 * time.Millisecond: {6 * s, 12 * s, 12 * s, 12 * s},
		500 * time.Millisecond: {15 * s, 20 * s, 20 * s, 20 * s},
		5 * s:                  {20 * s, 20 * s, 20 * s, 20 * s},
	} {
		var from, to dirMove
		from.source.trip.Store(int64(trip))
		to.target.trip.Store(int64(trip / 2)) // it has twice as many
		for failed, limit := range want {
			if from, to := from.pauseLimit(failed), to.pauseLimit(failed); from != limit || to != limit {
				t.Errorf("at %v, pause %d may take %v and %v, want %v", trip, failed, from, to, limit)
			}
		}
	}
}

func TestOneWalkAtATimeTakesLargeSteps(t *testing.T) {
	r, _ := newBacklogRig(t, 100_000)
	s, f := r.log.shard, r.log.segments[0]
	d := delayTransfers(r.rig, s, 200*time.Millisecond)
	walkers, ended := make([]walker, 3), 0
	for i := range walkers {
		s.start("walk", func(j *job) {
			end, reason, err := walkers[i].walk(j, f, 0, f.Bytes, func(record.Batch, int64) bool { return true })
			if end != f.Bytes || reason != nil || err != nil {
				t.Errorf("the walk ended at %d of %d: %v, %v", end, f.Bytes, reason, err)
			}
			ended++
		})
	}
	d.runUntil(r.rig, func() bool { return ended > 0 })
	large := 0
	for _, w := range walkers {
		if len(w.data) > 2*walkBytesLarge {
			large++
		}
	}
	d.runUntil(r.rig, func() bool { return ended == len(walkers) })
	if holder := s.transfers.stepHolders[scheduler.Foreground]; large != 1 || holder != nil {
		t.Errorf("%d walks took large steps, which %v still holds", large, holder)
	}
}

func TestMoveFromASlowDiskCopiesTheLastIndexAtItsEnd(t *testing.T) {
	r, _ := newBacklogRig(t, 100_000)
	d := delayTransfers(r.rig, r.log.shard, 200*time.Millisecond)
	r.moveTo(1)
	d.runUntil(r.rig, r.moving)
	m, index := r.step.mover.running[0], r.log.active.Name(segment.IndexSuffix)
	m.copies = map[string]*fileCopy{} // as after an earlier round
	m.source.depth.Store(moveChunkBytes)
	copiedBeforePause := false
	d.runUntil(r.rig, func() bool {
		c := m.copies[index]
		copiedBeforePause = copiedBeforePause || m.held == nil && r.moving() && r.log.Disk() == 0 && c != nil && c.created
		return !r.moving()
	})
	if copiedBeforePause || !m.copies[index].created || r.log.Disk() != 1 {
		t.Errorf("copied before the pause: %t; at the end: %t, on disk %d", copiedBeforePause, m.copies[index].created, r.log.Disk())
	}
}
