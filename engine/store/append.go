package store

// Each append is one batch of the engine, which makes it atomic. It holds a share of the log's gate and of the store's
// queue from before its records are copied until the engine has responded.

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/engine"
	"ringlog/record"
)

const (
	// recordOverhead bounds what a batch adds to each record, and requestOverhead the heap of an append besides its batch.
	recordOverhead  = 16
	requestOverhead = 1024
)

var builders = sync.Pool{New: func() any { return new(record.Builder) }}

// Append appends records atomically, and returns the offset of the first when they are durable. The others follow it.
// It keeps no reference to them. It blocks while too many appends of the store are in progress.
// The end of the context ends the wait, even on a hung disk.
//
// After [ErrInvalid], [ErrTooLarge], [ErrNoSpace] or [ErrClosed], nothing was appended. After any other error, such as
// that of a context that ends during the call, the records may be appended all the same.
func (l *Log) Append(ctx context.Context, records ...[]byte) (offset int64, err error) {
	p, err := l.submit(ctx, nil, anyOffset, records)
	if err != nil {
		return -1, err
	}
	return p.Wait(ctx)
}

// A Pipeline appends to a log without waiting for each fsync, in the order of the calls. Once an append has failed, all
// later ones of the Pipeline fail too, so the log never has a later one without the earlier ones, and if all were queued,
// it is enough to wait for the last. To go on after a failure, take a new Pipeline. Goroutines may share one.
type Pipeline struct {
	log    *Log
	series engine.Series
	failed atomic.Pointer[error]
}

// Pipeline returns a new Pipeline, which needs no closing. Other appends may come between its appends.
func (l *Log) Pipeline() *Pipeline { return &Pipeline{log: l} }

// Append is like [Log.Append], but returns as soon as the records are copied and queued. If it returns an error, it has
// queued nothing, and the Pipeline has failed.
func (p *Pipeline) Append(ctx context.Context, records ...[]byte) (*Pending, error) {
	if err := p.failed.Load(); err != nil {
		return nil, fmt.Errorf("an earlier append of the pipeline has failed: %w", *err)
	}
	pending, err := p.log.submit(ctx, p, anyOffset, records)
	if err != nil {
		p.fail(err)
	}
	return pending, err
}

func (p *Pipeline) fail(err error) {
	p.failed.CompareAndSwap(nil, &err)
}

// Pending is a queued append. It completes whether or not anyone waits for it.
type Pending struct{ request request }

// Wait returns the offset of the first record when the append is durable, or its error. It may be called again, as after
// its context has ended.
func (p *Pending) Wait(ctx context.Context) (offset int64, err error) {
	r := &p.request
	select {
	case <-r.done:
	case <-ctx.Done():
		select {
		case <-r.done:
		default:
			return -1, ctx.Err()
		}
	}
	if r.err != nil {
		return -1, r.err
	}
	return r.appends[0].BaseOffset, nil
}

// request is the engine.AppendOwner of one append.
type request struct {
	log      *Log
	pipeline *Pipeline // or nil
	builder  *record.Builder
	count    int64
	weight   int64
	group    engine.AppendGroup
	appends  [1]engine.Append
	err      error
	done     chan struct{}
}

func (l *Log) submit(ctx context.Context, pipeline *Pipeline, offset int64, records [][]byte) (*Pending, error) {
	bytes, err := l.checkRecords(records)
	if err != nil {
		return nil, err
	}
	if err := l.enter(ctx, 1); err != nil {
		return nil, err
	}
	weight := bytes + requestOverhead
	if err := l.store.queue.Acquire(ctx, weight); err != nil {
		l.gate.Release(1)
		return nil, err
	}
	builder, now := builders.Get().(*record.Builder), time.Now().UnixMilli()
	builder.Reset(record.BuilderOptions{BaseOffset: max(offset, 0)})
	for _, value := range records {
		builder.Append(now, nil, value)
	}
	batch, _ := builder.Build() // only compression can fail

	p := &Pending{request{log: l, pipeline: pipeline, builder: builder, count: int64(len(records)), weight: weight, done: make(chan struct{})}}
	r := &p.request
	r.appends[0].Log, r.appends[0].Batch = l.log, batch
	r.appends[0].CheckOffset = offset != anyOffset
	r.group.Appends, r.group.Owner = r.appends[:], r
	if pipeline != nil {
		r.group.Series = &pipeline.series
	}
	if pipeline == nil {
		l.store.engine.AppendInline(ctx, &r.group)
	} else {
		l.store.engine.Append(&r.group)
	}
	return p, nil
}

// checkRecords returns a bound for the size of the records in a batch.
func (l *Log) checkRecords(records [][]byte) (bytes int64, err error) {
	if len(records) == 0 {
		return 0, fmt.Errorf("%w: an append to log %s has no records", ErrInvalid, l.name)
	}
	for i, value := range records {
		if len(value) == 0 {
			return 0, fmt.Errorf("%w: record %d of an append to log %s is empty", ErrInvalid, i, l.name)
		}
		bytes += int64(len(value)) + recordOverhead
	}
	if limit := l.store.options.appendBytes(); bytes > limit {
		return 0, fmt.Errorf("%w: %d bytes for log %s, with %d for each record; the limit is %d, an eighth of Options.MemoryBytes up to 64 MiB",
			ErrTooLarge, bytes, l.name, recordOverhead, limit)
	}
	return bytes, nil
}

// Consumed runs on the engine's thread, or on that of an inline append.
func (r *request) Consumed(*engine.AppendGroup) {
	builders.Put(r.builder)
	r.builder = nil
}

// Answered runs like Consumed, in offset order for the appends that succeed.
func (r *request) Answered(*engine.AppendGroup) {
	l, a := r.log, &r.appends[0]
	a.Batch = nil
	if r.err = translateAppend(a.Err); r.err == nil {
		l.end.Store(a.BaseOffset + r.count)
	} else if r.pipeline != nil {
		r.pipeline.fail(r.err)
	}
	l.notify()
	l.store.queue.Release(r.weight)
	l.gate.Release(1)
	close(r.done)
}
