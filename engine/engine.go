package engine

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"weak"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/internal/base/pauses"
)

// Engine is the storage engine of one or more disks. Its methods are safe for use by
// any goroutine; each of its logs lives on one of its shards, which one goroutine
// drives. Which one is said by the disk's placement table, not by a hash: see
// Placement, and rule 17.
type Engine struct {
	options   Options
	volumes   []*volume
	shards    []*shard // of all volumes
	registry  registry
	assigned  assignments
	mover     mover
	withheld  sync.Map     // LogID to *offlineError
	info      disk.Info    // of the first disk that New could open
	phases    []StartPhase // of New
	recovered Recovered    // by New
	pauses    *pauses.Watcher

	// drive is how a blocking method waits: nil when loops drive the shards, else
	// it does a turn of all itself (Stepper).
	drive func() error

	inUse atomic.Uint64 // a bit for each shard: see shard_balance.go

	staging   atomic.Bool // see EnableStaging
	reclaimer atomic.Pointer[Reclaimer]
	relay     atomic.Pointer[Relay]
	stalled   atomic.Uint64 // a DiskSet; see StalledDisks

	shortage atomic.Pointer[error] // see TakeShortage

	epochCheckpoints atomic.Bool // see EnableEpochCheckpoints

	spare spareReads // answers that wait for their consumers

	done   chan struct{} // closed when the engine answers nothing any more
	err    error         // why, once done is closed; nil after Close
	rested chan struct{} // closed when every shard has ended

	over struct {
		sync.Mutex
		running int // shards that have not ended
		done    bool
	}
}

var _ API = (*Engine)(nil)

// newEngine makes an engine whose shards have no disks yet.
func newEngine(options Options) (*Engine, error) {
	if options.faults.requested && !faultsCompiled {
		return nil, errFaultsNotCompiled
	}
	options = options.withDefaults()
	disks := options.Disks
	if len(disks) == 0 {
		disks = []DiskOptions{{Directory: options.Directory, Open: options.OpenDisk, Shards: options.Shards, SyncEachFile: options.SyncEachFile}}
	}
	options.Shards = 0
	for _, d := range disks {
		if d.Err == nil || d.Reopenable {
			options.Shards += max(d.Shards, 1)
		}
	}
	if options.Shards > ShardsMax {
		return nil, fmt.Errorf("engine: %d shards, at most %d are possible", options.Shards, ShardsMax)
	}
	e := &Engine{options: options, done: make(chan struct{}), rested: make(chan struct{})}
	e.assigned.init()
	for _, d := range disks {
		e.addVolume(d)
	}
	if !slices.ContainsFunc(e.volumes, func(v *volume) bool { return v.err() == nil }) {
		return nil, fmt.Errorf("%w: %w", errNoDisk, e.volumes[0].err())
	}
	return e, nil
}

// notified asks to be told when memory comes back: whoever was refused some tries again.
func (e *Engine) notified() {
	engine := weak.Make(e) // a pool can outlive many engines
	notify := func() {
		if e := engine.Value(); e != nil {
			for _, s := range e.shards {
				s.tellAboutMemory(message{})
			}
		}
	}
	pools := []*buffer.Pool{e.options.Cold}
	for _, s := range e.shards {
		if !slices.Contains(pools, s.options.Tail) {
			pools = append(pools, s.options.Tail)
		}
	}
	for _, pool := range pools {
		pool.Notify(notify)
	}
}

// finish ends a shard. Called by whoever drives it. An error is that the I/O backend itself is
// broken, which is not the fault of a disk and ends the engine.
func (e *Engine) finish(s *shard, err error) {
	if s.counted {
		return
	}
	s.counted = true
	s.end()
	e.over.Lock()
	defer e.over.Unlock()
	e.over.running--
	last := e.over.running == 0
	if err != nil || last {
		e.endLocked(err)
	}
	if last {
		e.registry.clear()
		e.spare.close()
		close(e.rested)
	}
	close(s.ended)
}

// endLocked makes the engine answer nothing any more. REQUIRES: over is locked.
func (e *Engine) endLocked(err error) {
	if e.over.done {
		return
	}
	e.over.done = true
	e.err = err
	e.registry.clear()
	close(e.done)
	for _, s := range e.shards {
		s.halted.Store(true)
		s.inbox.send(message{})
	}
}

// call is one request that runs as a job on a shard.
type call struct {
	run   func(j *job) error
	err   error
	ended chan struct{}
	done  func(error) // optional, for a caller that does not wait
}

func (c *call) begin(s *shard) {
	s.start("call", func(j *job) { c.finish(c.run(j)) })
}

func (c *call) finish(err error) {
	select {
	case <-c.ended: // abandoned, and answered by the shard's end
	default:
		c.err = err
		close(c.ended)
		if c.done != nil {
			c.done(err)
		}
	}
}

// call runs f as a job on s and waits for its end. If the context ends or the disk goes
// offline first, the job goes on alone.
func (e *Engine) call(ctx context.Context, s *shard, f func(j *job) error) error {
	life := s.volume.life.Load()
	if err := life.err(); err != nil {
		return err
	}
	c := &call{run: f, ended: make(chan struct{})}
	if !s.inbox.send(message{call: c}) {
		return ErrClosed
	}
	return e.await(ctx, c, life)
}

// callEach runs f on the shards at the same time, waits for all, and returns the result of each.
func (e *Engine) callEach(ctx context.Context, shards []*shard, f func(j *job, s *shard) error) []error {
	calls, errs := make([]*call, len(shards)), make([]error, len(shards))
	for i, s := range shards {
		calls[i] = &call{run: func(j *job) error { return f(j, s) }, ended: make(chan struct{})}
		if !s.inbox.send(message{call: calls[i]}) {
			errs[i] = ErrClosed
		}
	}
	for i, s := range shards {
		if errs[i] == nil {
			errs[i] = e.await(ctx, calls[i], s.volume.life.Load())
		}
	}
	return errs
}

// callAll runs f on every shard, and returns the first error of a shard whose disk is online.
func (e *Engine) callAll(ctx context.Context, f func(j *job, s *shard) error) error {
	for i, err := range e.callEach(ctx, e.shards, f) {
		if err != nil && e.shards[i].volume.err() == nil {
			return err
		}
	}
	return nil
}

// askLog runs f as onLog does and returns what it found. With an error that is the zero value and not
// what f has written: when the context ends, the job goes on alone, and may be about to.
func askLog[T any](ctx context.Context, e *Engine, id LogID, f func(j *job, l *Log) (T, error)) (T, error) {
	var found T
	err := e.onLog(ctx, id, func(j *job, l *Log) (err error) {
		found, err = f(j, l)
		return err
	})
	if err != nil {
		var none T
		return none, err
	}
	return found, nil
}

// await waits for the end of c, or for the failure of the disk on which it runs.
func (e *Engine) await(ctx context.Context, c *call, life *volumeLife) error {
	for e.drive != nil {
		select {
		case <-c.ended:
			return c.err
		default:
		}
		if err := life.err(); err != nil {
			return err
		}
		if err := e.drive(); err != nil {
			select {
			case <-c.ended:
				return c.err
			default:
				return fmt.Errorf("%w: %w", ErrClosed, err)
			}
		}
	}
	select {
	case <-c.ended:
		return c.err
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-life.offline:
		return life.err()
	case <-e.done:
		select {
		case <-c.ended:
			return c.err
		default:
			return ErrClosed
		}
	}
}

// onLog runs f as a job on an open log.
func (e *Engine) onLog(ctx context.Context, id LogID, f func(j *job, l *Log) error) error {
	return e.callOwner(ctx, id, func(j *job) error {
		l, ok := j.shard.names[id]
		if !ok {
			return fmt.Errorf("%w: %s", ErrUnknownLog, id)
		}
		if l.closed() {
			return l.closeCause
		}
		l.hold(holdJob)
		err := f(j, l)
		l.release(holdJob)
		return err
	})
}

// Log implements API.
func (e *Engine) Log(id LogID) (*Log, bool) { return e.registry.get(id) }

// Open implements API.
func (e *Engine) Open(ctx context.Context, spec LogSpec) (*Log, error) {
	if err := e.unavailable(spec); err != nil {
		return nil, err
	}
	v, err := e.locate(spec.ID)
	if err != nil {
		return nil, fmt.Errorf("engine: open %s: %w", spec.Label, err)
	}
	_, fresh := e.place(v, spec.ID)
	return e.openPlaced(ctx, spec, false, v, fresh)
}

// Create implements API.
func (e *Engine) Create(ctx context.Context, spec LogSpec) (*Log, error) {
	return e.createLog(ctx, spec, nil)
}

// Configure implements API.
func (e *Engine) Configure(ctx context.Context, id LogID, config LogConfig) error {
	return e.onLog(ctx, id, func(_ *job, l *Log) error {
		l.configure(config)
		return nil
	})
}

// Lead implements API.
func (e *Engine) Lead(ctx context.Context, id LogID, epoch int32) error {
	return e.onLog(ctx, id, func(j *job, l *Log) error {
		if err := l.dropUnissuedEpoch(j, epoch); err != nil {
			return err
		}
		return l.lead(epoch)
	})
}

// EpochEnd implements API.
func (e *Engine) EpochEnd(ctx context.Context, id LogID, epoch int32) (int32, int64, error) {
	type epochEnd struct {
		largest int32
		end     int64
	}
	found, err := askLog(ctx, e, id, func(_ *job, l *Log) (epochEnd, error) {
		largest, end := l.epochEnd(epoch)
		return epochEnd{largest, end}, nil
	})
	if err != nil {
		return -1, -1, err
	}
	return found.largest, found.end, nil
}

// Status implements API.
func (e *Engine) Status(ctx context.Context, id LogID) (LogStatus, error) {
	return askLog(ctx, e, id, func(_ *job, l *Log) (LogStatus, error) { return l.status(), nil })
}

// ReplicaSnapshot implements API.
func (e *Engine) ReplicaSnapshot(ctx context.Context, id LogID) ([]byte, error) {
	state, err := askLog(ctx, e, id, func(_ *job, l *Log) (capturedState, error) { return l.captureState(), nil })
	return state.encode(), err
}

// Close implements API.
func (e *Engine) Close(ctx context.Context) error {
	for _, v := range e.volumes {
		if v.err() != nil { // a disk that is being reopened may hang
			e.takeOffline(v, ErrClosed, func() {})
		}
	}
	err := e.callAll(ctx, func(j *job, s *shard) error {
		if err := s.volume.err(); err != nil {
			s.failLogs(err) // it must not write a checkpoint: its recovery may have failed
		}
		return s.close(j)
	})
	if interrupted := e.awaitShards(ctx); interrupted != nil {
		return interrupted
	}
	return err
}

// Halt ends the engine as the end of the process would: it completes the disk operations in flight, and starts no flush
// or checkpoint. Whatever waits gets ErrClosed. It returns when the disks are closed, or ctx ends.
func (e *Engine) Halt(ctx context.Context) error {
	e.over.Lock()
	e.endLocked(nil)
	e.over.Unlock()
	return e.awaitShards(ctx)
}

// Info describes the I/O backend of the first disk.
func (e *Engine) Info() disk.Info { return e.info }
