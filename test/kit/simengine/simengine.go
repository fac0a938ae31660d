// Package simengine runs a real engine on a simulated disk and clock, for tests of the layers above it.
package simengine

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/meta"
	"ringlog/record"
)

// Millis returns the wall clock at a simulated time.
func Millis(now time.Duration) int64 { return 1_700_000_000_000 + now.Milliseconds() }

// Start recovers an engine. free abandons it and releases its memory.
func Start(d disk.Disk, now *time.Duration, logger *slog.Logger) (stepper *engine.Stepper, free func(), err error) {
	tail, cold := buffer.NewPool("tail", 4<<20), buffer.NewPool("cold", 4<<20)
	stepper, err = engine.NewStepper(engine.Options{
		OpenDisk: func() (disk.Disk, error) { return d, nil }, Tail: tail, Cold: cold,
		JournalBytes: engine.JournalBytesMin, CleanInterval: 100 * time.Millisecond, CleanKeyBytes: 1 << 20,
		NowMillis: func() int64 { return Millis(*now) }, Monotonic: func() time.Duration { return *now }, Logger: logger,
	})
	return stepper, func() {
		stepper.Abandon()
		_, _ = tail.Close(), cold.Close()
	}, err
}

// OpenLog opens the log of a replica, or creates it if the metadata allows that.
func OpenLog(ctx context.Context, e *engine.Stepper, assigned meta.ReplicaLog, spec engine.LogSpec) (*engine.Log, error) {
	spec.ID, spec.Replicated = engine.LogID(assigned.ID), true
	if _, open := e.Log(spec.ID); open || !assigned.Made {
		return e.Create(ctx, spec)
	}
	return e.Open(ctx, spec)
}

// Submit starts an append, in a series unless that is nil. done is called during a later turn of the engine.
func Submit(e *engine.Stepper, series *engine.Series, a engine.Append, done func(*engine.Append)) *engine.Append {
	group := &engine.AppendGroup{Appends: []engine.Append{a}, Series: series, Owner: owner(done)}
	e.Append(group)
	return &group.Appends[0]
}

type owner func(*engine.Append)

// Consumed implements engine.AppendOwner.
func (owner) Consumed(*engine.AppendGroup) {}

// Answered implements engine.AppendOwner.
func (o owner) Answered(group *engine.AppendGroup) { o(&group.Appends[0]) }

// Batch builds a batch of key and value pairs. An empty value is a tombstone.
func Batch(options record.BuilderOptions, pairs ...string) record.Batch {
	var b record.Builder
	b.Reset(options)
	for pair := range slices.Chunk(pairs, 2) {
		b.Append(Millis(0), []byte(pair[0]), append([]byte(nil), pair[1]...))
	}
	batch, _ := b.Build()
	return batch
}
