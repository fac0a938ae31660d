package client

// Consumers and workers stay in their groups through heartbeats, and leave with a last one. A broker serves the requests
// of a connection concurrently, so a leave could overtake a join whose caller has given up, and the member would hold
// partitions for a whole session. Each heartbeat therefore waits for the response to the one before.

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	wire "ringlog/internal/nativewire"
)

// leaveRetryMax is how long a leave is repeated. It is below readersGrace.
const leaveRetryMax = 3 * time.Second

// heartbeats sends the heartbeats of one member.
type heartbeats struct {
	to       *coordinator
	inFlight waitLock
	joined   *atomic.Bool // a heartbeat has succeeded
}

func newHeartbeats(to *coordinator) heartbeats {
	return heartbeats{to, newWaitLock(), new(atomic.Bool)}
}

// send makes one attempt. The request may still be in use when it returns.
func (h heartbeats) send(ctx context.Context, kind wire.Kind, request wire.Message) (*wire.Assignment, error) {
	if err := h.inFlight.acquire(ctx); err != nil {
		return nil, err
	}
	response := new(wire.Assignment)
	err := h.to.callAndRelease(ctx, h.inFlight, func(ctx context.Context) error { return h.to.call(ctx, kind, request, response) })
	if err != nil {
		return nil, err
	}
	h.joined.Store(true)
	return response, nil
}

// leave sends the last heartbeat. It is best effort: the session timeout removes the member otherwise.
func (h heartbeats) leave(ctx context.Context, kind wire.Kind, request wire.Message) error {
	client := h.to.client
	ctx, cancel := context.WithTimeout(ctx, client.config.BrokerTimeout)
	defer cancel()
	var retries backoff
	for began := time.Now(); ; {
		_, err := h.send(ctx, kind, request)
		late := !retries.since.IsZero() && time.Since(began) > leaveRetryMax // a slow first attempt still gets a second one
		if !retriable(err) || late || !client.metadata.awaitRetry(ctx, &retries, err) {
			return err
		}
	}
}

// warnOfFailedLeave takes the result of leave. It is silent if the group has removed the member, or never admitted it.
func (h heartbeats) warnOfFailedLeave(err error) {
	code, coded := errors.AsType[wire.Code](err)
	neverAdmitted := coded && !code.Retriable() && !h.joined.Load()
	if err != nil && !errors.Is(err, ErrFenced) && !neverAdmitted {
		h.to.client.log.warn("cannot leave the group; the member's partitions wait for the session timeout", "group", h.to.group, "error", err)
	}
}
