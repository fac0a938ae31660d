package client

// Brokers up to 0.9.0 do not know the outcome Postpone. With such a broker a worker runs its prefetched jobs when it
// stops, and a postponement becomes a release, which uses an attempt.

import (
	"fmt"

	wire "ringlog/internal/nativewire"
)

var errCannotPostpone = fmt.Errorf("%w: the broker is too old to postpone a job, so this uses one of its attempts; upgrade the broker", ErrUnsupported)

// supportedAck returns the result of a finished task in a form that its broker understands.
func (t *task) supportedAck() wire.Ack {
	if t.ack.Outcome == wire.Postpone && t.lease.old.Load() {
		t.report(errCannotPostpone)
		t.ack.Outcome, t.ack.DelayMillis = wire.Release, max(t.ack.DelayMillis, 1) // 0 would select the back-off
	}
	return t.ack
}

// mustNotBegin reports whether the task goes back to its queue unseen. A job that began while its worker is stopping
// might be cut short, and another worker can run it at once.
func (t *task) mustNotBegin() bool {
	return t.ctx.Err() != nil || t.lease.worker.stopping.Err() != nil && !t.lease.old.Load()
}
