package client

// A busy worker sends its accepted jobs as ranges with its next request for jobs (wire.Exchange). The broker applies
// them first and responds without waiting for its disk, and a later response confirms them. Everything else goes through
// lease.sendResults, one job at a time: other results, results that need a Flush, accepted jobs that no request has
// picked up, and those whose ranges failed, for example because one lock was lost.

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	wire "ringlog/internal/nativewire"
)

const (
	// acceptLinger is how long an accepted job waits for a request that can carry it.
	acceptLinger = 5 * time.Millisecond
	// confirmDelay is how long the worker waits for a confirmation before it asks for one. It is longer than the
	// round trip to a busy broker, which more requests would only slow down.
	confirmDelay = 150 * time.Millisecond
)

// carrier has the accepted jobs of a lease that travel with its requests. It is guarded by lease.mu.
type carrier struct {
	// enabled is set once the broker has responded to an Exchange, unless results need a Flush.
	enabled bool
	// idle says that a request is waiting at the broker, so that no other will follow soon.
	idle     bool
	accepted []*task
	linger   *time.Timer

	// tickets have been sent, and unconfirmed counts their tasks.
	tickets     map[uint32][]*task
	lastTicket  uint32
	unconfirmed int
	confirmDue  *time.Timer
}

func newCarrier(hasResults signal) carrier {
	c := carrier{tickets: map[uint32][]*task{}, linger: time.AfterFunc(time.Hour, hasResults.notify), confirmDue: time.NewTimer(time.Hour)}
	c.linger.Stop()
	c.confirmDue.Stop()
	return c
}

// keep reports whether a finished task waits for the next request.
func (c *carrier) keep(t *task) bool {
	if !c.enabled || c.idle || t.ack.Outcome != wire.Accept {
		return false
	}
	if c.accepted = append(c.accepted, t); len(c.accepted) == 1 {
		c.linger.Reset(acceptLinger)
	}
	return true
}

func (c *carrier) takeAccepted() []*task {
	tasks := c.accepted
	c.accepted = nil
	c.linger.Stop()
	return tasks
}

// load adds the accepted jobs to a request. It leaves them while the broker is far behind with its confirmations, which
// bounds the jobs that its failure repeats.
func (c *carrier) load(request *wire.Exchange) {
	if len(c.accepted) == 0 || c.unconfirmed+len(c.accepted) > wire.UnconfirmedMax {
		return
	}
	tasks := c.takeAccepted()
	slices.SortFunc(tasks, func(a, b *task) int {
		if p, q := &a.id.partition, &b.id.partition; *p != *q {
			return cmp.Or(bytes.Compare(p.Topic[:], q.Topic[:]), cmp.Compare(p.Number, q.Number))
		}
		return cmp.Compare(a.id.offset, b.id.offset)
	})
	var accepts *wire.Accepts
	for _, t := range tasks {
		t.job.Key, t.job.Value, t.job.Headers = nil, nil, nil
		if accepts == nil || accepts.Partition != t.id.partition {
			request.Accepts = append(request.Accepts, wire.Accepts{Partition: t.id.partition})
			accepts = &request.Accepts[len(request.Accepts)-1]
		}
		if last := len(accepts.Ranges) - 1; last >= 0 && accepts.Ranges[last].Last+1 == t.id.offset {
			accepts.Ranges[last].Last++
		} else {
			accepts.Ranges = append(accepts.Ranges, wire.Range{First: t.id.offset, Last: t.id.offset})
		}
	}
	if len(c.tickets) == 0 {
		c.confirmDue.Reset(confirmDelay)
	}
	c.lastTicket++
	request.Ticket, c.tickets[c.lastTicket] = c.lastTicket, tasks
	c.unconfirmed += len(tasks)
}

// takeTicket returns the tasks of a ticket, unless they have been taken.
func (c *carrier) takeTicket(ticket uint32) []*task {
	tasks := c.tickets[ticket]
	delete(c.tickets, ticket)
	if c.unconfirmed -= len(tasks); len(c.tickets) == 0 {
		c.confirmDue.Stop()
	} else {
		c.confirmDue.Reset(confirmDelay)
	}
	return tasks
}

// exchange sends a request for jobs. The response is valid once the channel has delivered nil. expectsJobs says that
// the request will probably not wait.
func (l *lease) exchange(request *wire.Exchange, expectsJobs bool) (*wire.Exchanged, <-chan error) {
	response, done := new(wire.Exchanged), make(chan error, 1)
	kind, sent, received := wire.KindExchange, wire.Message(request), wire.Message(response)
	if l.old.Load() {
		kind, sent, received = wire.KindAcquire, &request.Acquire, &response.Acquired
	}
	l.mu.Lock()
	l.carrier.load(request)
	l.carrier.idle = !expectsJobs && request.WaitMillis > 0
	l.mu.Unlock()
	respond := func(body []byte, err error) {
		if err == nil {
			err = new(wire.Codec).Decode(bytes.Clone(body), received)
		}
		l.mu.Lock()
		l.carrier.idle = false
		if err == nil {
			l.carrier.enabled = kind == wire.KindExchange && l.worker.config.Flush == nil
			l.noteConfirmations(response)
		} else if len(request.Accepts) > 0 {
			l.sendSingly(l.carrier.takeTicket(request.Ticket))
		}
		l.mu.Unlock()
		done <- err
	}
	if _, err := l.conn.enqueue(kind, sent, respond); err != nil {
		respond(nil, err)
	}
	l.conn.flush()
	return response, done
}

// interrupt ends the wait of the connection's request, and declines the broker's offer. It calls done after the response.
func (l *lease) interrupt(done func()) {
	if _, err := l.conn.enqueue(wire.KindAcquire, &wire.Acquire{Group: l.worker.config.Group}, func([]byte, error) { done() }); err == nil {
		l.conn.flush()
	}
}

// noteConfirmations REQUIRES: l.mu.
func (l *lease) noteConfirmations(response *wire.Exchanged) {
	for _, confirmation := range response.Confirmations {
		codes := confirmation.Codes
		tasks := l.carrier.takeTicket(confirmation.Ticket)
		confirmed := 0
		for i, t := range tasks {
			if i > 0 && t.id.partition != tasks[i-1].id.partition && len(codes) > 0 {
				codes = codes[1:]
			}
			if len(codes) > 0 && codes[0] == 0 {
				confirmed++
			} else {
				l.sendSingly(tasks[i : i+1])
			}
		}
		l.worker.settling.Add(-confirmed)
	}
}

// requestConfirmations waits until the broker has stored the accepted jobs that it has received.
func (l *lease) requestConfirmations() {
	l.mu.Lock()
	awaited := len(l.carrier.tickets) > 0
	l.mu.Unlock()
	if !awaited {
		return
	}
	var response wire.Exchanged
	err := l.conn.call(l.conn.ctx, wire.KindExchange, &wire.Exchange{Mode: wire.ModeConfirm, Acquire: wire.Acquire{Group: l.worker.config.Group}}, &response)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		l.noteConfirmations(&response)
	} else if !retriable(err) {
		l.abandonTickets()
	}
	if len(l.carrier.tickets) > 0 {
		l.carrier.confirmDue.Reset(confirmDelay)
	}
}

// abandonTickets stops waiting for confirmations. REQUIRES: l.mu.
func (l *lease) abandonTickets() {
	for ticket := range l.carrier.tickets {
		l.sendSingly(l.carrier.takeTicket(ticket))
	}
}

// sendSingly queues results for sendResults. REQUIRES: l.mu.
func (l *lease) sendSingly(tasks []*task) {
	l.finished = append(l.finished, tasks...)
	l.hasResults.notify()
}
