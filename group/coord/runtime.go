package coord

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"time"
)

const (
	// requestsDefaultMax bounds the requests that were not stepped yet. At the rate of a slow disk it is seconds of work; who
	// comes later is better off with an error and another attempt.
	requestsDefaultMax = 50_000
	// loadsParallel is how many partitions are replayed at once: reading a log and decoding it take a processor each.
	loadsParallel = 4
)

// Options configures a Runtime. Fields without a default are required.
type Options struct {
	Log Log
	// NewMachine makes the empty machine of a partition, before its log is replayed. It is called on
	// the partition's worker; what Notify was given after that reaches the machine when it is loaded.
	NewMachine func(partition int32) Machine
	// HeldBytesMax is how much memory all machines may hold together, as they count it; beyond that requests are marked Full.
	// What is in the logs is loaded whatever it takes. The default is no bound.
	HeldBytesMax int64
	// Reclaim is called when the machines exceed HeldBytesMax and some of their state is reclaimable. It must not block.
	Reclaim func()
	// RequestsMax bounds the requests that wait to be stepped; the default is 50,000.
	RequestsMax int
	// NowMillis is the time in Unix milliseconds. It should not jump, since sessions are measured by it. The
	// default starts with the wall clock and goes on by the monotonic one.
	NowMillis func() int64
	// WallMillis is what the wall clock says. When that is set, or the machine wakes from a sleep, the time that machines are given follows; see
	// Machine.ClockSet. The default is the system's, and with a NowMillis none.
	WallMillis func() int64
	// Clock, if set, replaces WallMillis. Machines are told mayExpire before each Tick.
	Clock func() (wallMillis int64, mayExpire bool)
	// Logger gets events of machines and troubles with the log; the default discards them.
	Logger *slog.Logger
	// Workers is the number of goroutines that run machines; the default is 1. With more, machines must not share mutable
	// state, and Log, the functions above and the callbacks of Ask are called concurrently. See the package comment.
	Workers int
}

// Runtime runs the machines of the partitions that this broker leads. See the package comment.
type Runtime struct {
	options Options
	log     *slog.Logger
	metrics Metrics

	workers    []*worker
	collecting sync.Mutex // keeps Metrics from returning while another call has counts in transit
	notifying  sync.Mutex // gives all workers the notices in the same order
	events     struct {
		sync.Mutex
		limits eventLimits
	}

	loads   chan struct{} // a place for each load at once
	closing context.Context
	close   context.CancelFunc
	running sync.WaitGroup // the workers and the loads

}

// New returns a runtime that leads nothing yet; Close ends it.
func New(o Options) *Runtime {
	if o.Log == nil || o.NewMachine == nil {
		panic("coord: Options lack Log or NewMachine")
	}
	if o.RequestsMax == 0 {
		o.RequestsMax = requestsDefaultMax
	}
	if o.HeldBytesMax == 0 {
		o.HeldBytesMax = math.MaxInt64
	}
	if o.Clock != nil {
		o.WallMillis = func() int64 { wallMillis, _ := o.Clock(); return wallMillis }
	}
	if o.NowMillis == nil {
		if o.WallMillis == nil {
			o.WallMillis = func() int64 { return time.Now().UnixMilli() }
		}
		start, startMillis := time.Now(), o.WallMillis()
		o.NowMillis = func() int64 { return startMillis + time.Since(start).Milliseconds() }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	r := &Runtime{options: o, log: o.Logger, workers: make([]*worker, max(o.Workers, 1)), loads: make(chan struct{}, loadsParallel)}
	r.events.limits = eventLimits{}
	r.closing, r.close = context.WithCancel(context.Background())
	empty := newBacklog(o.RequestsMax, len(r.workers))
	for i := range r.workers {
		r.workers[i] = newWorker(r, empty)
		r.running.Go(r.workers[i].loop)
	}
	if len(r.workers) > 1 {
		r.running.Go(r.collectPeriodically)
	}
	return r
}

// workerOf uses Fibonacci hashing. One of n brokers leads every nth partition, so a remainder could give them all to one worker.
func (r *Runtime) workerOf(partition int32) *worker {
	const goldenRatio = 0x9e3779b9 // its fraction, in 32 bits
	return r.workers[uint64(uint32(partition)*goldenRatio)*uint64(len(r.workers))>>32]
}

// Ask hands a request to the machine of a partition and calls done once with its answer, or with
// ErrNotCoordinator, ErrLoading or ErrUnavailable. body belongs to the machine from here on. done may be called
// before Ask returns.
func (r *Runtime) Ask(partition int32, body any, done func(answer any, err error)) {
	if err := r.workerOf(partition).inbox.ask(question{partition: partition, body: body, done: done}); err != nil {
		r.metrics.Refused.Add(1)
		done(nil, err)
	}
}

// Notify hands a notice to all machines, in order with requests: those asked later find it
// heeded. Every machine gets the same body, which must not change.
func (r *Runtime) Notify(body any) {
	r.notifying.Lock()
	defer r.notifying.Unlock()
	for _, w := range r.workers {
		w.inbox.post(func() { w.notify(body) })
	}
}

// Lead says that this broker leads a partition under an epoch: its machine is loaded, unless it is
// there under the same epoch.
func (r *Runtime) Lead(id, epoch int32) {
	w := r.workerOf(id)
	w.inbox.post(func() { w.lead(id, epoch) })
}

// Resign says that this broker does not lead a partition any more.
func (r *Runtime) Resign(id int32) {
	w := r.workerOf(id)
	w.inbox.post(func() { w.resign(id, ErrNotCoordinator) })
}

// Close answers everybody who waits with ErrNotCoordinator and ends the runtime. Requests that come
// later get the same answer. The Log may call back afterwards.
func (r *Runtime) Close() {
	for _, w := range r.workers {
		w.inbox.close(w.stop)
	}
	r.close()
	r.running.Wait()
	r.collect()
}
