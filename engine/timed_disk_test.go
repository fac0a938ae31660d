package engine

import (
	"math"
	"math/rand/v2"
	"slices"
	"sort"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
)

// deviceModel describes a simulated device.
type deviceModel struct {
	latency               time.Duration // of a request
	jitter                float64       // mean of a random addition, as a part of the latency
	sigma                 float64       // of a log-normal factor on the latency
	stream                float64       // MB/s of one request's transfer; 0 is instant
	pause, every          time.Duration // it completes nothing for so long, at this interval
	parallel              int           // requests at a time
	flush                 time.Duration // of its volatile cache, one at a time; 0 without a cache
	drain                 float64       // MB/s at which that cache is written out, which a flush waits for; 0 is instant
	megabytes, operations float64       // limits per second
	burst                 time.Duration // of unused limits that is kept
	sliced                bool          // the limits are granted once per burst, as by a cgroup
}

// operationBytesMax is how much one operation of a limit moves.
const operationBytesMax = 256 << 10

// trip is the mean time of a small durable write.
func (m deviceModel) trip() time.Duration {
	return time.Duration(float64(m.latency)*(1+m.jitter)) + m.flush
}

func (m deviceModel) transfer(bytes int) time.Duration {
	if m.stream == 0 {
		return 0
	}
	return time.Duration(float64(bytes) * 1e3 / m.stream)
}

// timedDevice runs requests on a simulated clock, under a file system that journals metadata as ext4 does.
type timedDevice struct {
	deviceModel
	now    *time.Duration
	random *rand.Rand
	events []timedEvent // by time

	bytesAt, operationsAt time.Duration   // until when each limit is spent
	channels              []time.Duration // until when each is busy
	drainedAt             time.Duration   // when the cache is empty
	written               int64

	flushes, commits serialWork
	uncommitted      map[*segmentFile]bool // have new extents that no commit has begun with
	committing       map[*segmentFile]bool
	unsynced         map[*segmentFile]bool // have metadata that is not written in place
}

type timedEvent struct {
	at  time.Duration
	run func()
}

// serialWork runs one at a time, and each run serves all who asked before it began.
type serialWork struct {
	run             func(done func())
	served, waiting []func()
}

func (w *serialWork) ask(done func()) {
	if w.waiting = append(w.waiting, done); w.served == nil {
		w.start()
	}
}

func (w *serialWork) start() {
	if w.served, w.waiting = w.waiting, nil; w.served == nil {
		return
	}
	w.run(func() {
		for _, done := range w.served {
			done()
		}
		w.start()
	})
}

func newTimedDevice(m deviceModel, now *time.Duration) *timedDevice {
	d := &timedDevice{
		deviceModel: m, now: now, random: rand.New(rand.NewPCG(1, 2)), channels: make([]time.Duration, m.parallel),
		uncommitted: map[*segmentFile]bool{}, unsynced: map[*segmentFile]bool{},
	}
	d.flushes.run = func(done func()) { d.at(max(*now, d.drainedAt)+m.flush, done) }
	d.commits.run = func(done func()) {
		d.committing, d.uncommitted = d.uncommitted, map[*segmentFile]bool{}
		d.write((1+2*len(d.committing))*disk.BlockBytes, func() {
			d.flushes.ask(func() { d.writeDurably(disk.BlockBytes, func() { d.committing = nil; done() }) })
		})
	}
	return d
}

func (d *timedDevice) at(at time.Duration, run func()) {
	i := sort.Search(len(d.events), func(i int) bool { return d.events[i].at > at })
	d.events = slices.Insert(d.events, i, timedEvent{at, run})
}

// runDue runs the events up to the current time.
func (d *timedDevice) runDue() {
	for len(d.events) > 0 && d.events[0].at <= *d.now {
		e := d.events[0]
		d.events = d.events[1:]
		e.run()
	}
}

// request passes a request through the limits and a channel.
func (d *timedDevice) request(bytes int, done func()) {
	from := *d.now - d.burst
	if d.sliced {
		from = d.now.Truncate(d.burst)
	}
	operations := (bytes + operationBytesMax - 1) / operationBytesMax
	d.bytesAt = max(d.bytesAt, from) + time.Duration(float64(bytes)*1e3/d.megabytes)
	d.operationsAt = max(d.operationsAt, from) + time.Duration(float64(operations)*1e9/d.operations)
	start := max(d.bytesAt, d.operationsAt)
	if d.sliced {
		start = start.Truncate(d.burst)
	}
	free := &d.channels[slices.Index(d.channels, slices.Min(d.channels))]
	*free = max(*free, start, *d.now) + d.transfer(bytes) +
		time.Duration(float64(d.latency)*(1+d.jitter*d.random.ExpFloat64())*math.Exp(d.sigma*d.random.NormFloat64()))
	if d.every > 0 {
		*free += max(d.pause-*free%d.every, 0)
	}
	d.at(*free, done)
}

func (d *timedDevice) write(bytes int, done func()) {
	if d.written += int64(bytes); d.drain > 0 {
		d.drainedAt = max(d.drainedAt, *d.now) + time.Duration(float64(bytes)*1e3/d.drain)
	}
	d.request(bytes, done)
}

func (d *timedDevice) writeDurably(bytes int, done func()) {
	d.write(bytes, func() { d.flushes.ask(done) })
}

func (d *timedDevice) fsync(f *segmentFile, done func()) {
	switch {
	case d.uncommitted[f]:
		d.commits.ask(done)
	case d.committing[f]:
		d.commits.served = append(d.commits.served, done)
	default:
		d.flushes.ask(done)
	}
}

func (d *timedDevice) syncfs(done func()) {
	d.commits.ask(func() {
		for range 2 * len(d.unsynced) {
			d.write(disk.BlockBytes, func() {})
		}
		clear(d.unsynced)
		d.writeDurably(disk.BlockBytes, done)
	})
}

// timedDisk sends a shard's appends and their fsyncs to a timedDevice, and discards the bytes. Transfers go there too. All else takes no time.
type timedDisk struct {
	*crash.Disk
	device   *timedDevice
	segments map[disk.File]*segmentFile
	finished []*disk.Operation
}

func (*timedDisk) DurableWrites() bool { return true }

func (d *timedDisk) Submit(op *disk.Operation) {
	done := func() { op.Done, op.Err, d.finished = op.Bytes(), nil, append(d.finished, op) }
	ofJob := jobOf(op) != nil
	_, ofTransfer := op.Owner.(*transferPiece)
	w, toSegment := op.Owner.(*write)
	switch {
	case op.Kind == disk.Map: // the crash disk would compare the mapping at every turn
		op.Buffer = disk.AlignedBytes(int(op.Length))
		done()
	case op.File == endlessFile && op.Kind == disk.Read:
		d.device.request(op.Bytes(), done)
	case op.File == endlessFile && op.Kind == disk.Write:
		d.device.write(op.Bytes(), done)
	case op.File == endlessFile:
		d.device.flushes.ask(done)
	case ofTransfer && *d.device.now > 0:
		d.device.request(op.Bytes(), func() { d.Disk.Submit(op) })
	case ofJob && op.Kind == disk.Write && op.Bytes() == ringWriteBytes: // the zeros of a new journal
		done()
	case ofJob || *d.device.now == 0:
		d.Disk.Submit(op)
	case toSegment && !w.segment.overwrites():
		d.segments[op.File] = w.segment
		d.device.write(op.Bytes(), func() {
			d.device.uncommitted[w.segment], d.device.unsynced[w.segment] = true, true
			done()
		})
	case op.Flags&disk.Durable != 0:
		d.device.writeDurably(op.Bytes(), done)
	case op.Kind == disk.Write:
		d.device.write(op.Bytes(), done)
	case op.Kind == disk.Flush:
		d.device.fsync(d.segments[op.File], done)
	default:
		d.device.syncfs(done)
	}
}

func (d *timedDisk) Wait(finished []*disk.Operation, timeout time.Duration) ([]*disk.Operation, error) {
	finished, d.finished = append(finished, d.finished...), d.finished[:0]
	return d.Disk.Wait(finished, timeout)
}

func (d *timedDisk) InFlight() int { return d.Disk.InFlight() + len(d.finished) }
