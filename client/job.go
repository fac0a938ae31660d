package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"ringlog/group/share"
	wire "ringlog/internal/nativewire"
)

// ErrLockLost means that a job is no longer locked for this worker, so another worker may get it.
var ErrLockLost error = wire.CodeLockLost

// Job is a record of a queue. Its memory stays valid after the handler returns.
type Job struct {
	Record
	// Attempt is 1 on the first delivery. It can repeat after a broker failure.
	Attempt int
}

// Handler processes a job. Returning nil accepts it. An error retries it after the group's back-off, unless the
// error wraps the result of [RetryAfter] or [Reject]. At the group's delivery limit, the job is dead until a re-drive.
// A panic counts as an error, and goes to WorkerConfig.OnError with its stack.
//
// ctx ends with the cause ErrLockLost if the job's lock is lost, and with ErrClosed when StopTimeout runs out.
type Handler func(ctx context.Context, job Job) error

// RetryAfter returns an error that retries the job after delay (at most 7 days) instead of the group's back-off.
func RetryAfter(delay time.Duration, reason error) error {
	return &verdict{wire.Release, int32(min(max(delay.Milliseconds(), 1), share.DelayMillisMax)), reason}
}

// Reject returns an error that ends the job without a retry. The first 256 bytes of the handler's error
// are kept with the dead job.
func Reject(reason error) error { return &verdict{wire.Reject, 0, reason} }

// verdict is a handler's error with instructions for the broker.
type verdict struct {
	outcome     wire.Outcome
	delayMillis int32
	reason      error
}

func (v *verdict) Error() string {
	if v.reason == nil {
		return "no reason given"
	}
	return v.reason.Error()
}

func (v *verdict) Unwrap() error { return v.reason }

// recordID identifies a record.
type recordID struct {
	partition wire.Partition
	offset    int64
}

// ack translates a handler's result.
func (id recordID) ack(result error) wire.Ack {
	ack := wire.Ack{Partition: id.partition, Offset: id.offset, Outcome: wire.Accept}
	if result == nil {
		return ack
	}
	text := result.Error()
	ack.Outcome, ack.Reason = wire.Release, strings.ToValidUTF8(text[:min(len(text), share.ReasonBytesMax)], "")
	if v, ok := errors.AsType[*verdict](result); ok {
		ack.Outcome, ack.DelayMillis = v.outcome, v.delayMillis
	}
	return ack
}

// JobError reports that a broker did not confirm the result or the lock of a job, or that its handler panicked.
type JobError struct {
	TopicPartition
	Offset int64
	Err    error
}

// Error names the job and the cause.
func (e *JobError) Error() string {
	return fmt.Sprintf("%s at offset %d: %v", e.TopicPartition, e.Offset, e.Err)
}

// Unwrap returns the cause.
func (e *JobError) Unwrap() error { return e.Err }
