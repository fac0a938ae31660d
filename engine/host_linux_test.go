package engine

import (
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"ringlog/engine/disk"
	"ringlog/engine/disk/uring"
	"ringlog/test/kit/testenv"
)

func TestHostDecisions(t *testing.T) {
	const percent = hostWindow / 100
	for _, c := range []struct {
		name          string
		window        loadWindow
		starts, stays bool
	}{
		{"idle", loadWindow{messages: 4}, false, false},
		{"light", loadWindow{messages: 6, cpu: 50 * percent}, true, true},
		{"between the limits", loadWindow{messages: 6, cpu: 70 * percent}, false, true},
		{"heavy", loadWindow{messages: 6, cpu: 80 * percent}, false, false},
		{"heavy with event loops", loadWindow{messages: 6, cpu: 80 * percent, loops: true}, true, true},
		{"busy host", loadWindow{messages: 6, guestWaits: true, hostRan: true}, true, true},
		{"blocked host", loadWindow{messages: 6, guestWaits: true}, false, false},
	} {
		c.window.elapsed = hostWindow
		if starts, stays := c.window.fitsOneThread(false), c.window.fitsOneThread(true); starts != c.starts || stays != c.stays {
			t.Errorf("%s: starts %v, stays %v", c.name, starts, stays)
		}
	}
}

// proxyGate lets a test hold back or fail the operations that a host runs for guests.
type proxyGate struct {
	holds, fails atomic.Bool
	held         atomic.Int32
}

type gatedRing struct {
	*uring.Disk
	t       *testing.T
	gate    *proxyGate
	waiting []func()
	timeout atomic.Int64 // of the latest Wait
}

func (d *gatedRing) SubmitFor(other disk.Disk, op *disk.Operation) {
	if d.gate.fails.Load() {
		op.File = math.MaxInt32
	}
	d.gate.held.Add(1)
	d.waiting = append(d.waiting, func() { d.Disk.SubmitFor(other.(*gatedRing).Disk, op) })
}

func (d *gatedRing) Wait(finished []*disk.Operation, timeout time.Duration) ([]*disk.Operation, error) {
	d.timeout.Store(int64(timeout))
	for ; len(d.waiting) > 0 && !d.gate.holds.Load(); d.waiting = d.waiting[1:] {
		d.waiting[0]()
		d.gate.held.Add(-1)
	}
	return d.Disk.Wait(finished, timeout)
}

func (d *gatedRing) Close() error {
	if d.gate.holds.Load() {
		d.t.Error("a disk was closed while the host had an operation of a guest")
	}
	return d.Disk.Close()
}

// hostRig is an engine with three shards on rings.
type hostRig struct {
	*Engine
	t       *testing.T
	gate    proxyGate
	logs    []*Log
	ofShard [3]*Log
}

func newHostRig(t *testing.T, journalBytes int64) *hostRig {
	const noRing = "io_uring is unavailable here; the test runs on Linux where it is permitted"
	if uring.Probe() != nil {
		t.Skip(noRing)
	}
	r, root := &hostRig{t: t}, t.TempDir()
	r.Engine, r.logs = threadedWith(t, Options{Shards: len(r.ofShard), JournalBytes: journalBytes, OpenDisk: func() (disk.Disk, error) {
		d, err := uring.New(root, uring.Options{})
		if err != nil {
			return nil, err
		}
		return &gatedRing{Disk: d.(*uring.Disk), t: t, gate: &r.gate}, nil
	}}, 6)
	for _, l := range r.logs {
		r.ofShard[l.Shard()] = l
	}
	return r
}

// force replaces the decisions about hosting.
func (r *hostRig) force(hosting bool) {
	load := &r.shards[0].hosting.host.load
	load.mu.Lock()
	defer load.mu.Unlock()
	load.mu.since = math.MaxInt64
	load.fits.Store(hosting)
}

// on runs f on a shard's own thread.
func (r *hostRig) on(number int, f func(s *shard)) {
	done := make(chan struct{})
	r.shards[number].post(func(j *job) error { f(j.shard); close(done); return nil })
	<-done
}

func (r *hostRig) await(what string, happened func() bool) {
	r.t.Helper()
	pace := time.Tick(time.Millisecond)
	for deadline := time.Now().Add(time.Minute); !happened(); <-pace {
		if time.Now().After(deadline) {
			r.t.Fatal("timed out until " + what)
		}
	}
}

// tracedAppend reports the threads that take and acknowledge it.
type tracedAppend struct {
	AppendGroup
	consumedBy int
	answeredBy chan int
}

func (a *tracedAppend) Consumed(*AppendGroup) { a.consumedBy = unix.Gettid() }
func (a *tracedAppend) Answered(*AppendGroup) { a.answeredBy <- unix.Gettid() }

func (r *hostRig) appendTo(shard int) *tracedAppend {
	a := &tracedAppend{answeredBy: make(chan int, 1)}
	a.Owner, a.Appends = a, []Append{{Log: r.ofShard[shard], Batch: marked(0, 0)}}
	r.Append(&a.AppendGroup)
	return a
}

func TestHostedShardsUseOneThread(t *testing.T) {
	r := newHostRig(t, 1<<20)
	var host int
	r.on(0, func(*shard) { host = unix.Gettid() })
	r.await("light load starts hosting", func() bool {
		r.shards[1].inbox.send(message{})
		return r.shards[0].hosting.host.active()
	})
	r.await("a guest's CPU time ends it", func() bool {
		r.on(1, func(s *shard) { s.hosting.meter.cpu -= time.Hour })
		r.on(0, func(s *shard) { s.hosting.meter.messages += 1e6 })
		return !r.shards[0].hosting.host.active()
	})
	r.force(true)
	r.await("the host takes and acknowledges a durable append", func() bool {
		a := r.appendTo(1)
		return <-a.answeredBy == host && a.consumedBy == host && a.Appends[0].Err == nil
	})
	r.on(2, func(s *shard) { s.options.CheckpointInterval = time.Hour })
	r.await("the host ends a read at its deadline", func() bool {
		thread := make(chan int, 1)
		r.Read(&Read{Parts: []ReadPart{{Log: r.ofShard[2], BytesMax: 1}}, BytesMax: 1, BytesMin: 1, Wait: lendMax / 4,
			Done: func(*Read) { thread <- unix.Gettid() }})
		return <-thread == host
	})
	r.force(false)
	r.on(0, func(*shard) {})
	if a := r.appendTo(1); <-a.answeredBy == host || a.consumedBy == host {
		t.Error("the host ran a guest after hosting had ended")
	}
}

func TestHostedShardsKeepOrderWhileHostingChanges(t *testing.T) {
	ways(t, func(t *testing.T, journalBytes int64) {
		r := newHostRig(t, journalBytes)
		var load, changes sync.WaitGroup
		var done atomic.Bool
		underLoad(t, &load, r.Engine, r.logs, 3, testenv.Volume(60, 150))
		changes.Go(func() {
			for n, pace := 0, time.Tick(time.Millisecond); !done.Load(); n++ {
				r.force(n%8 > 0)
				<-pace
			}
		})
		for n := range 6 {
			if err := r.Move(t.Context(), r.logs[n].id, (r.logs[n].Shard()+1)%len(r.shards)); err != nil {
				t.Error(err)
			}
		}
		load.Wait()
		done.Store(true)
		changes.Wait()
	})
}

func TestHostedShardsOutliveABlockedHost(t *testing.T) {
	r := newHostRig(t, 1<<20)
	r.force(true)
	r.on(1, func(s *shard) { s.options.CheckpointInterval = time.Hour })
	r.await("the guest sleeps for a bounded time", func() bool { return r.shards[1].disk.(*gatedRing).timeout.Load() == int64(lendMax) })
	blocked, release := make(chan struct{}), make(chan struct{})
	defer close(release)
	go r.on(0, func(*shard) { close(blocked); <-release })
	<-blocked
	a := r.appendTo(1)
	r.await("the guest acknowledges", func() bool { return len(a.answeredBy) > 0 })
	if <-a.answeredBy; a.Appends[0].Err != nil {
		t.Error(a.Appends[0].Err)
	}
}

func TestHostedShardsFailAlone(t *testing.T) {
	r := newHostRig(t, 1<<20)
	r.force(true)
	r.gate.fails.Store(true)
	r.await("the guest's write fails", func() bool {
		a := r.appendTo(1)
		<-a.answeredBy
		return errors.Is(a.Appends[0].Err, ErrPoisoned)
	})
	r.gate.fails.Store(false)
	if err := produceAll(r.Engine, []*Log{r.ofShard[0], r.ofShard[2]}, 0, 3); err != nil {
		t.Error(err)
	}
	_ = r.Close(t.Context()) // it may report the poisoned shard
}

func TestHostedShardsCloseAfterTheirOperations(t *testing.T) {
	r := newHostRig(t, 1<<20)
	r.force(true)
	r.on(2, func(s *shard) { s.disk.(*gatedRing).gate = new(proxyGate) }) // it is free to close
	r.gate.holds.Store(true)
	r.await("the host has a write of the guest", func() bool { r.appendTo(1); return r.gate.held.Load() > 0 })
	r.FailDisk(0, unix.EIO)
	closed := make(chan error)
	go func() { closed <- r.CloseDisk(t.Context(), 0) }()
	for _, n := range []int{0, 1, 0, 1} {
		r.await("only that write keeps the disk open", func() (ready bool) {
			r.on(n, func(s *shard) { ready = s.detached && s.disk.InFlight() == 0 })
			return ready
		})
	}
	r.gate.holds.Store(false)
	r.shards[0].inbox.interrupt()
	if err := <-closed; err != nil {
		t.Error(err)
	}
}
