// Package ending decides why a benchmark ended early, and what to do about it. Every driver and command uses it.
//
// An error that names a cause is taken at its word. A timeout or a broken connection names none, so the
// cause then comes from what the wiretap saw shortly before.
//
// This package is implementation, and can change in any release.
package ending

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ringlog/client"
	"ringlog/perf"
	"ringlog/perf/watchdog"
	"ringlog/perf/wiretap"
)

// Ending is the reason for which a run did not complete.
type Ending struct {
	Kind Kind `json:"kind"`
	// Cause is a clause, and Next a sentence.
	Cause string `json:"cause"`
	Next  string `json:"next,omitempty"`
	// When is a phrase such as "during the warm-up", and SoFar the figures until then.
	When  string `json:"when,omitempty"`
	SoFar string `json:"so_far,omitempty"`

	err error
}

// Error is one sentence with the cause and the figures.
func (e *Ending) Error() string {
	when := e.When
	if e.SoFar != "" {
		when += " (" + e.SoFar + ")"
	}
	if e.Kind == Interrupted {
		return "the run was interrupted " + when
	}
	return "the run failed " + when + ": " + e.Cause
}

// Unwrap returns the error of the driver.
func (e *Ending) Unwrap() error { return e.err }

// EndedEarly is the kind of an Ending's condition.
const EndedEarly perf.ConditionKind = "ended-early"

// Condition marks the figures of a run as incomplete.
func (e *Ending) Condition() perf.Condition {
	return perf.Condition{Kind: EndedEarly, Message: "the run did not complete: " + e.Cause,
		Invalidates: []perf.Resource{perf.ResourceDisk, perf.ResourceCPU, perf.ResourceNetwork}}
}

// Explain names the cause of err, which has just ended a run whose connections are closed. The caller adds When and SoFar.
// It calls topicDeleted if a partition lost its leader, which is also what brokers tell the requests that a deletion overtakes.
func Explain(ctx context.Context, err error, tap *wiretap.Tap, timeout time.Duration, topicDeleted func() bool) *Ending {
	e, named := byError(err)
	switch {
	case errors.Is(context.Cause(ctx), context.Canceled):
		e, err = Ending{Kind: Interrupted, Cause: "it was interrupted", Next: "For a verdict, let the run finish or shorten it with --duration."}, context.Cause(ctx)
	case named:
		retried, _ := tap.Since(time.Time{}, wiretap.Retried)
		if fuller, _ := byError(retried.Err); isStorage(e.Kind) && isStorage(fuller.Kind) { // only the broker's message tells them apart
			e = fuller
		}
	case isTimeout(err) || isConnectionError(err):
		e = byEvents(err, tap, timeout)
	default:
		e = unlisted(err)
	}
	if e.Cause == leaderLost && topicDeleted() {
		e, _ = byError(kerr.UnknownTopicOrPartition)
	}
	rejection, _ := tap.Since(time.Time{}, wiretap.Retried)
	if last, _ := byError(rejection.Err); isStorage(e.Kind) && isStorage(last.Kind) {
		e.Cause += " at " + rejection.Address
	}
	e.err = err
	return &e
}

func isStorage(kind Kind) bool { return kind == DiskFull || kind == StorageError }

func isTimeout(err error) bool {
	network, ok := errors.AsType[net.Error](err)
	return ok && network.Timeout() || errors.Is(err, watchdog.ErrTimeout) || errors.Is(err, client.ErrTimeout)
}

func isConnectionError(err error) bool {
	_, network := errors.AsType[*net.OpError](err)
	return network || wiretap.ClosedByPeer(err) || errors.Is(err, client.ErrUnavailable)
}

func byEvents(err error, tap *wiretap.Tap, timeout time.Duration) Ending {
	recently := time.Now().Add(-3*timeout - 10*time.Second) // to notice the failure, to close the clients, and their backoff
	rejection, rejected := tap.Since(recently, wiretap.Rejected)
	if e, named := byError(rejection.Err); rejected && named {
		return e
	}
	dial, dialFailed := tap.Since(recently, wiretap.DialFailed)
	if e, named := byError(dial.Err); dialFailed && named {
		return e
	}
	if event, ok := tap.Since(recently, wiretap.Lost); ok {
		return lost(event.Address)
	}
	if event, ok := tap.Since(recently, wiretap.TurnedAway); ok {
		return turnedAway(event.Address, tap)
	}
	_, limited := tap.Since(time.Now().Add(-timeout), wiretap.Throttled)
	switch {
	case limited:
		return Ending{Kind: Quota, Cause: fmt.Sprintf("a client quota delayed requests for more than %v", timeout), Next: quotaNext}
	case dialFailed && !errors.Is(dial.Err, watchdog.ErrTimeout):
		return Ending{Kind: BrokerLost, Cause: fmt.Sprintf("cannot connect to the broker at %s (%v)", dial.Address, innermost(dial.Err)),
			Next: "Check that it is running, and that this host can reach that address."}
	case rejected:
		return unlisted(rejection.Err)
	case errors.Is(err, perf.ErrReplies) || !isTimeout(err):
		return unlisted(err)
	}
	return Ending{Kind: NoResponse, Cause: fmt.Sprintf("a broker did not respond for %v", timeout),
		Next: "It may be suspended, cut off, stuck on its disk or out of file descriptors: find it with `ringlog cluster status`, and run `ringlog doctor` on its host. To measure through a stall, raise --timeout."}
}

func innermost(err error) error {
	if operation, ok := errors.AsType[*net.OpError](err); ok {
		return operation.Err
	}
	return err
}

// Disturbance returns what the clients of a completed run had to wait out after start, or nil.
func Disturbance(tap *wiretap.Tap, start time.Time) *Ending {
	retry, retried := tap.Since(start, wiretap.Retried)
	if e, named := byError(retry.Err); retried && named && e.Kind != TopicDeleted { // a new topic is briefly unknown
		return &e
	}
	if event, ok := tap.Since(start, wiretap.DialFailed); ok {
		if e, named := byError(event.Err); named {
			return &e
		}
		if tap.Responded(event.Address) {
			return new(lost(event.Address))
		}
	}
	if event, ok := tap.Since(start, wiretap.TurnedAway); ok {
		return new(turnedAway(event.Address, tap))
	}
	if _, ok := tap.Since(start, wiretap.Throttled); ok {
		return &Ending{Kind: Quota, Cause: "a client quota delayed requests", Next: quotaNext}
	}
	return nil
}

// DisturbedCondition is the condition of a completed run with a Disturbance.
func (e *Ending) DisturbedCondition() perf.Condition {
	c := e.Condition()
	c.Kind, c.Message = perf.ConditionKind(e.Kind), "during the run, "+e.Cause
	return c
}
