package console

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	operationsRunningMax = 8
	operationsPerUserMax = 4
	operationsKeptMax    = 64
)

type operationState string

const (
	operationRunning operationState = "running"
	operationDone    operationState = "done"
	operationFailed  operationState = "failed"
	operationStopped operationState = "stopped"
)

// operation is the state of a change that runs in the background.
type operation struct {
	ID      string         `json:"id"`
	Title   string         `json:"title"`
	Command commandLine    `json:"command"`
	Started time.Time      `json:"started"`
	State   operationState `json:"state"`
	// Summary is the progress, the result or the error.
	Summary string `json:"summary"`
	operationDetails

	principal, subject string
	cancels            bool
	stop               context.CancelFunc
}

// operations are those that were started on this broker, newest first.
type operations struct {
	mu   sync.Mutex
	list []*operation
}

// add rejects an operation beyond the limits, and one whose subject is that of a running one. Cancellations are
// counted apart, so that stuck moves cannot keep them out.
func (all *operations) add(o *operation) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	var running, own, oldestEnded int
	for i, other := range all.list {
		switch {
		case other.State != operationRunning:
			oldestEnded = i
		case other.subject == o.subject:
			return conflict("this operation is already running; the user who started it sees it under Operations")
		case other.cancels == o.cancels:
			running, own = running+1, own+oneIf(other.principal == o.principal)
		}
	}
	if running >= operationsRunningMax || own >= operationsPerUserMax {
		return &failure{http.StatusTooManyRequests, "too many operations are running on this broker; wait for one, or use the command line"}
	}
	if len(all.list) == operationsKeptMax {
		all.list = slices.Delete(all.list, oldestEnded, oldestEnded+1)
	}
	all.list = slices.Insert(all.list, 0, o)
	return nil
}

// locked runs a function that reads or changes an operation.
func (all *operations) locked(access func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	access()
}

// of returns copies of one user's operations. Those of others may name topics that the user cannot describe.
func (all *operations) of(principal string) (own []operation) {
	all.locked(func() {
		for _, o := range all.list {
			if o.principal == principal {
				own = append(own, *o)
			}
		}
	})
	return own
}

func (c *Console) listOperations(r *request) (*rowList[operation], error) {
	return listOf(r, c.operations.of(r.Principal()))
}

func (c *Console) showOperation(r *request) (*operation, error) {
	own := c.operations.of(r.Principal())
	if at := slices.IndexFunc(own, func(o operation) bool { return o.ID == r.text("id") }); at >= 0 {
		return &own[at], nil
	}
	return nil, notFound("this broker has no such operation of yours. If it has restarted, the result is unknown: check the state under Maintenance, or repeat the change")
}
