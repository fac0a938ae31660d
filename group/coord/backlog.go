package coord

import "sync/atomic"

// backlog counts one worker's requests that no machine has seen. Half of Options.RequestsMax is divided among the workers,
// so ordinary load writes no shared counter. The other half goes to whichever worker needs it.
type backlog struct {
	count, reserved int
	spare           *atomic.Int64 // free places that all workers share
}

// newBacklog returns the initial value for every worker.
func newBacklog(requestsMax, workers int) backlog {
	b := backlog{reserved: requestsMax / 2 / workers, spare: new(atomic.Int64)}
	b.spare.Store(int64(requestsMax - workers*b.reserved))
	return b
}

// add counts a request, if there is room for it.
func (b *backlog) add() bool {
	if b.count >= b.reserved && b.spare.Add(-1) < 0 {
		b.spare.Add(1)
		return false
	}
	b.count++
	return true
}

func (b *backlog) remove() {
	if b.count--; b.count >= b.reserved {
		b.spare.Add(1)
	}
}
