package client

// Brokers up to 0.9.0 do not know the outcome Postpone. A worker asks once per connection, when it first matters. With
// such a broker it runs its prefetched jobs when it stops, and a postponement becomes a release, which uses an attempt.

import (
	"fmt"
	"math"
	"sync"

	wire "ringlog/internal/nativewire"
)

var errCannotPostpone = fmt.Errorf("%w: the broker is too old to postpone a job, so this uses one of its attempts; upgrade the broker", ErrUnsupported)

// postponeSupport is what a connection has learned about its broker.
type postponeSupport struct {
	once    sync.Once
	missing bool
}

// canPostpone postpones an offset of p that nobody can hold. A broker that knows the outcome finds no lock.
func (l *lease) canPostpone(p wire.Partition) bool {
	l.postponing.once.Do(func() {
		probe := &wire.Acknowledge{Group: l.worker.config.Group, Records: []wire.Ack{{Partition: p, Offset: math.MaxInt64, Outcome: wire.Postpone}}}
		var response wire.Acknowledged
		err := l.conn.call(l.conn.ctx, wire.KindAcknowledge, probe, &response)
		l.postponing.missing = err == nil && len(response.Codes) == 1 && response.Codes[0] == wire.CodeInvalidRequest
	})
	return !l.postponing.missing
}

// supportedAck returns the result of a finished task in a form that its broker understands.
func (t *task) supportedAck() wire.Ack {
	if t.ack.Outcome == wire.Postpone && !t.lease.canPostpone(t.id.partition) {
		t.report(errCannotPostpone)
		t.ack.Outcome, t.ack.DelayMillis = wire.Release, max(t.ack.DelayMillis, 1) // 0 would select the back-off
	}
	return t.ack
}

// mustNotBegin reports whether the task goes back to its queue unseen. A job that began while its worker is stopping
// might be cut short, and another worker can run it at once.
func (t *task) mustNotBegin() bool {
	return t.ctx.Err() != nil || t.lease.worker.stopping.Err() != nil && t.lease.canPostpone(t.id.partition)
}
