package store

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/engine/storedir"
)

// exclusive is the whole weight of Log.gate.
const exclusive = math.MaxInt32

// A Log is a sequence of records in a [Store].
type Log struct {
	store   *Store
	name    string
	id      engine.LogID
	log     *engine.Log
	openErr error

	// gate is a read-write lock that honors contexts. Each append, fetch and trim holds a weight of 1 until the engine has
	// responded. Everything else holds it exclusively.
	gate *semaphore.Weighted
	// err is why the log has stopped. It is written under the exclusive gate.
	err error

	// floor is the start offset while a truncation or a reset lowers the engine's, and end the offset after the last durable record.
	floor, end atomic.Int64
	// nextCut is where the next truncation will be recorded.
	nextCut atomic.Pointer[cut]

	mutex   sync.Mutex
	changed chan struct{} // closed at the next change; nil while no reader waits
}

func (s *Store) newLog(name string, entry storedir.Entry) *Log {
	l := &Log{store: s, name: name, id: engine.LogID(entry.ID), gate: semaphore.NewWeighted(exclusive)}
	l.nextCut.Store(new(cut))
	return l
}

func (l *Log) spec(entry storedir.Entry) engine.LogSpec {
	return engine.LogSpec{ID: l.id, Label: l.name, Config: logConfig(entry), Replica: replica.New(replica.Options{}), Plain: true}
}

// open takes the engine's Open, Create or AcceptEnd.
func (l *Log) open(open func(context.Context, engine.LogSpec) (*engine.Log, error), entry storedir.Entry) (err error) {
	ctx := context.Background()
	l.log, err = open(ctx, l.spec(entry))
	if err == nil {
		err = l.store.engine.Lead(ctx, l.id, 0) // it fails for a log that recovery could not prove complete
	}
	if err != nil {
		return translate(fmt.Errorf("log %s: %w", l.name, err))
	}
	if entry.Rewrite != nil {
		if err := l.finishRewrite(entry); err != nil && !errors.Is(err, ErrOutOfRange) {
			return err
		}
	}
	l.end.Store(l.log.Frontiers().Next)
	return nil
}

// enter takes a weight of the gate, unless the log has stopped.
func (l *Log) enter(ctx context.Context, weight int64) error {
	if err := l.gate.Acquire(ctx, weight); err != nil {
		return err
	}
	err := l.err
	if err != nil {
		l.gate.Release(weight)
	}
	return err
}

// stop makes all later calls fail. The caller holds the gate exclusively.
func (l *Log) stop(err error) {
	l.err = err
	l.notify()
}

// save stores the log's entry, and stops the log if a crash could keep either the old or the new one. The caller holds the
// gate exclusively.
func (l *Log) save(entry storedir.Entry) error {
	err := l.store.catalog.put(l.name, entry)
	if errors.Is(err, storedir.ErrUnsynced) {
		l.stop(err)
	}
	return err
}

// watch returns a channel that is closed at the next append, truncation or stop.
func (l *Log) watch() <-chan struct{} {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	return l.changed
}

func (l *Log) notify() {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// Offsets returns the offset of the first record, and the offset after the last durable one. They are equal if the log
// is empty. After Close or DeleteLog it returns the last values.
func (l *Log) Offsets() (start, end int64) {
	for {
		start, end = l.start(), l.end.Load()
		if start == l.start() { // otherwise a Reset may have come between them
			return start, max(end, start)
		}
	}
}

func (l *Log) start() int64 { return max(l.log.Frontiers().Start, l.floor.Load()) }

func (l *Log) outOfRange(offset int64) error {
	start, end := l.Offsets()
	return fmt.Errorf("%w: offset %d of log %s, which starts at %d and ends at %d", ErrOutOfRange, offset, l.name, start, end)
}

// TrimFront durably removes the records below offset. The others keep their offsets. An offset below the start changes
// nothing, and one above the end is [ErrOutOfRange]. Disk space is freed in the background, in files of up to 64 MiB.
// A file that is mostly trimmed is freed too: once the log is quiet for 10 s, or at once if the disk is full.
func (l *Log) TrimFront(ctx context.Context, offset int64) error {
	if err := l.enter(ctx, 1); err != nil {
		return err
	}
	defer l.gate.Release(1)
	if start, end := l.Offsets(); offset > end {
		return l.outOfRange(offset)
	} else if offset <= start {
		return nil
	}
	if err := l.store.changes.Acquire(ctx, 1); err != nil {
		return err
	}
	defer l.store.changes.Release(1)
	return translate(l.store.engine.AdvanceStart(context.Background(), l.id, offset))
}

// SetRetention makes the log drop its oldest records once they are older than maxAge, or once it is larger than maxBytes,
// whichever comes first. Zero is no limit, and the default for both. The setting is durable. Records go in whole files,
// checked every few seconds, so they stay longer than the limits require: by a quarter of maxAge, and by a quarter of
// maxBytes or 1 MiB. Files from before the call have up to 64 MiB.
//
// A limit that looks like a number without its unit is ErrInvalid: a maxAge below a minute must be whole seconds, and
// maxBytes must be at least 64 KiB.
func (l *Log) SetRetention(ctx context.Context, maxAge time.Duration, maxBytes int64) error {
	if err := checkRetention(maxAge, maxBytes); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if err := l.enter(ctx, exclusive); err != nil {
		return err
	}
	defer l.gate.Release(exclusive)
	entry := l.store.catalog.entry(l.name)
	entry.RetentionMillis, entry.RetentionBytes = maxAge.Milliseconds(), maxBytes
	if maxAge%time.Millisecond != 0 {
		entry.RetentionMillis++
	}
	if err := l.save(entry); err != nil {
		return err
	}
	return translate(l.store.engine.Configure(context.Background(), l.id, logConfig(entry)))
}
