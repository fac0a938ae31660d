package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ringlog/group/share"
	wire "ringlog/internal/nativewire"
)

// ErrLockLost means that a job is no longer locked for this worker, so another worker may get it.
var ErrLockLost error = wire.CodeLockLost

// Job is a record of a queue. Its memory stays valid after the handler returns.
type Job struct {
	Record
	// Attempt is 1 until the job has failed. It can repeat after a broker failure.
	Attempt int
}

// Handler processes a job. Returning nil accepts it. An error retries it after the group's back-off, unless the
// error wraps the result of [Postpone], [RetryAfter] or [Reject]. At the group's delivery limit, the job is dead until a re-drive.
// A panic counts as an error, and goes to WorkerConfig.OnError with its stack.
//
// ctx ends with the cause ErrLockLost if the job's lock is lost, and with ErrClosed when StopTimeout runs out.
type Handler func(ctx context.Context, job Job) error

// Postpone returns an error that runs the job again after delay (at most 7 days). It is for a job that cannot run yet,
// for example because of a rate limit. That is no failure, so it uses no attempt, and can be repeated without limit.
// A broker of release 0.9.0 or older can only treat it like [RetryAfter], which the worker reports to OnError.
//
// A delay without its unit, such as 30, is reported to OnError, and the job waits for a second.
// A delay above 7 days is reported too, and the job waits for 7 days.
func Postpone(delay time.Duration) error {
	if err := checkDelayUnit("Postpone", delay); err != nil {
		return &verdict{wire.Postpone, int32(time.Second.Milliseconds()), err}
	}
	if err := checkDelayLimit("Postpone", delay); err != nil {
		return &verdict{wire.Postpone, share.DelayMillisMax, err}
	}
	delay = max(delay, time.Millisecond)
	// Without any delay the job would come first again, and could keep all others waiting.
	return &verdict{wire.Postpone, int32((delay + time.Millisecond - 1).Milliseconds()), errPostponed}
}

var (
	errPostponed = errors.New("the job was postponed")
	// errNotBegun is the result of a job that no handler has seen.
	errNotBegun = &verdict{wire.Postpone, 0, errors.New("the worker stopped before the job began")}
	// errInterrupted replaces the result of a handler that gave up because StopTimeout ended its context.
	errInterrupted = &verdict{wire.Postpone, 0, errors.New("the worker stopped before the job was done")}
)

// isPostponed reports whether a handler's result uses no attempt.
func isPostponed(result error) bool {
	v, ok := errors.AsType[*verdict](result)
	return ok && v.outcome == wire.Postpone
}

// unlessInterrupted returns a handler's result, or errInterrupted if the result only says that the worker ended ctx.
func unlessInterrupted(ctx context.Context, result error) error {
	if result == nil || context.Cause(ctx) != ErrClosed {
		return result
	}
	if _, decided := errors.AsType[*verdict](result); !decided && (errors.Is(result, context.Canceled) || errors.Is(result, ErrClosed)) {
		return errInterrupted
	}
	return result
}

// RetryAfter returns an error that fails the job, and retries it after delay (at most 7 days) instead of the group's
// back-off. Like any failure, it uses an attempt.
//
// A delay without its unit, such as 30, is reported to OnError, and the group's back-off applies.
// A delay above 7 days is reported too, and the job waits for 7 days.
func RetryAfter(delay time.Duration, reason error) error {
	if err := checkDelayUnit("RetryAfter", delay); err != nil {
		return &verdict{wire.Release, 0, errors.Join(reason, err)}
	}
	if err := checkDelayLimit("RetryAfter", delay); err != nil {
		return &verdict{wire.Release, share.DelayMillisMax, errors.Join(reason, err)}
	}
	return &verdict{wire.Release, int32(max(delay.Milliseconds(), 1)), reason}
}

var (
	errDelayUnit    = errors.New("a time.Duration needs a unit, such as time.Second")
	errDelayTooLong = errors.New("a job can wait at most 7 days, so it is due after that time")
)

func checkDelayLimit(function string, delay time.Duration) error {
	if delay > share.DelayMillisMax*time.Millisecond {
		return fmt.Errorf("the delay of %s is %v: %w", function, delay, errDelayTooLong)
	}
	return nil
}

// checkDelayUnit rejects the nanoseconds that a count of seconds or milliseconds becomes. A delay from a clock or a
// random jitter can be below a millisecond too, but is rarely a round number.
func checkDelayUnit(function string, delay time.Duration) error {
	if delay > 0 && delay < time.Microsecond || delay > 0 && delay < time.Millisecond && delay%100 == 0 {
		return fmt.Errorf("the delay of %s is %v: %w", function, delay, errDelayUnit)
	}
	return nil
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
	ack.Outcome, ack.Reason = wire.Release, share.CutReason(result.Error())
	if v, ok := errors.AsType[*verdict](result); ok {
		ack.Outcome, ack.DelayMillis = v.outcome, v.delayMillis
	}
	return ack
}

// JobError reports that a broker did not confirm the result or the lock of a job, or that its handler panicked or
// returned a delay without a unit or above the limit.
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
