package extension

import (
	"context"
	"time"
)

// Queues works on share groups without keeping a connection. It is part of Log. Both
// methods need Read on the group and on the topic, and may be called on any node.
type Queues interface {
	// FetchJobs locks jobs and calls use for each. A job counts as request memory until use returns. Once use has been
	// called, the only error is one of use. Jobs that are not acknowledged are delivered again when their locks expire.
	// If use fails, the jobs that it has not seen go back to the queue without using an attempt. The same holds
	// if it panics or calls runtime.Goexit, and the job that it was given is then released.
	// Locks outlast the connection, so a frontend releases the jobs of a client that it has lost.
	FetchJobs(ctx context.Context, request JobRequest, use func(Job) error) error
	// Acknowledge returns an *Error or nil for each of up to 1,000 acknowledgements. Nil means durable, except for Renew.
	// ErrConflict means that the lock is gone; after ErrUnavailable the outcome is unknown. If err is not nil, none was applied.
	Acknowledge(ctx context.Context, group, topic string, acks ...Acknowledgement) (results []error, err error)
}

// JobRequest asks for jobs from any partitions of a topic.
type JobRequest struct {
	Group, Topic string
	// JobsMax is from 1 to 1,000.
	JobsMax int
	// Wait is how long to wait for the first job.
	Wait time.Duration
	// StartAtEnd makes a new queue skip the records that a topic has at the queue's first fetch from it. Only the
	// queue's first worker chooses, and share.auto.offset.reset takes precedence if it is set on the group.
	StartAtEnd bool
}

// Job is a locked record.
type Job struct {
	Record
	Partition int32
	// Receipt names this delivery. Only the principal that fetched the job can use it.
	Receipt string
	// DeliveryCount is 1 until the job has failed.
	DeliveryCount int
	// Lock is how long the job is locked by the fetch and by each renewal.
	Lock time.Duration
	// Err says why the record could not be read. Record then has only its offset.
	Err error
}

// Outcome is what a worker does with a job.
type Outcome int8

// The outcomes, numbered as in Kafka's protocol, which has all but Postpone.
const (
	Accept   Outcome = iota + 1 // finish it
	Release                     // deliver it again, which uses an attempt
	Reject                      // make it dead
	Renew                       // keep it locked
	Postpone                    // deliver it again without using an attempt, because it cannot run yet or has not begun
)

// Acknowledgement gives a job its outcome.
type Acknowledgement struct {
	Receipt string
	Outcome Outcome
	// Delay replaces the group's back-off in a Release, unless it is 0. In a Postpone, it is at least 1 ms.
	Delay time.Duration
	// Reason becomes the message of a dead letter. It has at most 256 bytes.
	Reason string
}
