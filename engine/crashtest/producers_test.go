package crashtest

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/replica"
	"ringlog/record"
)

// answer says that an append has its answer.
type answer bool

// Consumed implements engine.AppendOwner.
func (*answer) Consumed(*engine.AppendGroup) {}

// Answered implements engine.AppendOwner.
func (a *answer) Answered(*engine.AppendGroup) { *a = true }

// appendOne appends a batch of one record with so many bytes, and returns how that was answered.
func appendOne(t *testing.T, stepper *engine.Stepper, log *engine.Log, options record.BuilderOptions, size int) error {
	t.Helper()
	var b record.Builder
	b.Reset(options)
	b.Append(startMillis, nil, make([]byte, size))
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	a := new(answer)
	group := engine.AppendGroup{Owner: a, Appends: []engine.Append{{Log: log, Batch: batch}}}
	stepper.Append(&group)
	for !*a {
		if err := stepper.Turn(); err != nil {
			t.Fatal(err)
		}
	}
	return group.Appends[0].Err
}

// A snapshot from before batches that are deleted says of their producers what was true then. A start that believed it would refuse the next batch
// of one that has done nothing wrong; of producers that it does not know it takes any.
func TestProducerGoesOnWhenItsLastBatchIsDeleted(t *testing.T) {
	ctx, id, clock := context.Background(), engine.LogID{1}, time.Duration(0)
	tail, cold := buffer.NewPool("tail", 8<<20), buffer.NewPool("cold", 8<<20)
	d := crash.New(crash.Options{Seed: 1})
	var stepper *engine.Stepper
	var log *engine.Log
	start := func() {
		t.Helper()
		var err error
		stepper, err = engine.NewStepper(engine.Options{
			OpenDisk: func() (disk.Disk, error) { return d, nil }, Tail: tail, Cold: cold,
			NowMillis: func() int64 { return startMillis + clock.Milliseconds() }, Monotonic: func() time.Duration { clock += tick; return clock },
		})
		if err != nil {
			t.Fatal(err)
		}
		config := engine.LogConfig{SegmentBytes: 512 << 10, RetentionMillis: -1}
		if log, err = stepper.Create(ctx, engine.LogSpec{ID: id, Label: "t-0", Config: config, Replica: replica.New(replica.Options{})}); err != nil {
			t.Fatal(err)
		}
		if err := stepper.Lead(ctx, id, int32(clock/tick)); err != nil {
			t.Fatal(err)
		}
	}
	produce := func(options record.BuilderOptions, size int) {
		t.Helper()
		if err := appendOne(t, stepper, log, options, size); err != nil {
			t.Fatal(err)
		}
	}
	send := func(sequence int32) {
		t.Helper()
		produce(record.BuilderOptions{Idempotent: true, ProducerID: 7, BaseSequence: sequence}, 100)
	}
	start()
	send(0)
	produce(record.BuilderOptions{}, 400<<10) // enough for a snapshot
	if err := stepper.Close(ctx); err != nil {
		t.Fatal(err)
	}
	d = d.Crash(1)
	d.AddFault(crash.Fault{Kind: disk.Write, Path: "*/*.snapshot.new", Err: syscall.ENOSPC})
	start()
	send(1)
	produce(record.BuilderOptions{}, 400<<10)
	if err := stepper.AdvanceStart(ctx, id, log.Frontiers().HighWatermark); err != nil {
		t.Fatal(err)
	}
	for !stepper.Idle() {
		if err := stepper.Turn(); err != nil {
			t.Fatal(err)
		}
	}
	if status, err := stepper.Status(ctx, id); err != nil || len(status.Segments) != 1 {
		t.Fatalf("%d segments: %v", len(status.Segments), err)
	}
	after := d.Crash(2)
	stepper.Abandon()
	d = after
	start()
	send(2)
}

// A producer that the partition does not know yet has several batches in flight. The first finds no space, and a smaller one behind it would:
// taken, it would make the first one out of order for ever.
func TestNothingOfAProducerPassesItsFirstBatch(t *testing.T) {
	ctx, id, clock := context.Background(), engine.LogID{1}, time.Duration(0)
	d := crash.New(crash.Options{Seed: 1})
	stepper, err := engine.NewStepper(engine.Options{
		OpenDisk: func() (disk.Disk, error) { return d, nil }, Tail: buffer.NewPool("tail", 8<<20), Cold: buffer.NewPool("cold", 8<<20),
		NowMillis: func() int64 { return startMillis + clock.Milliseconds() }, Monotonic: func() time.Duration { clock += tick; return clock },
	})
	if err != nil {
		t.Fatal(err)
	}
	log, err := stepper.Create(ctx, engine.LogSpec{ID: id, Label: "t-0", Replica: replica.New(replica.Options{})})
	if err == nil {
		err = stepper.Lead(ctx, id, 1)
	}
	if err != nil {
		t.Fatal(err)
	}
	send := func(producer int64, sequence int32, size int) error {
		return appendOne(t, stepper, log, record.BuilderOptions{Idempotent: true, ProducerID: producer, BaseSequence: sequence}, size)
	}
	expect := func(producer int64, sequence int32, size int, want error) {
		t.Helper()
		if err := send(producer, sequence, size); !errors.Is(err, want) {
			t.Errorf("producer %d, sequence %d: %v, want %v", producer, sequence, err, want)
		}
	}
	expect(6, 0, 10, nil) // the log has some space now
	d.AddFault(crash.Fault{Kind: disk.Preallocate, Err: syscall.ENOSPC})
	expect(7, 0, 900<<10, engine.ErrNoSpace)
	expect(7, 1, 10, replica.ErrOutOfOrderSequence)
	expect(7, 2, 900<<10, engine.ErrNoSpace)
	expect(7, 1, 10, replica.ErrOutOfOrderSequence)
	expect(8, 5, 10, nil) // of others nothing is awaited
	d.ClearFaults()
	for err = engine.ErrNoSpace; errors.Is(err, engine.ErrNoSpace); { // until the log has looked for space again
		clock += time.Second
		err = send(7, 0, 900<<10)
	}
	if err != nil {
		t.Errorf("the first batch, sent again: %v", err)
	}
	expect(7, 1, 10, nil)
	expect(7, 2, 900<<10, nil)
	if err := stepper.Close(ctx); err != nil {
		t.Fatal(err)
	}
}
