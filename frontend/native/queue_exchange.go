package native

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"ringlog/broker"
	"ringlog/group/share"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

// unconfirmed has the Accepts that a connection has applied and not yet confirmed, oldest first.
type unconfirmed struct {
	mu      sync.Mutex
	tickets []ticket
	parts   int // of all tickets
}

type ticket struct {
	id    uint32
	parts []broker.ShareAcks
}

// reserve makes room for a ticket with that many parts.
func (u *unconfirmed) reserve(parts int) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.parts+parts > wire.UnconfirmedMax {
		return fmt.Errorf("%w: a connection may have at most %d unconfirmed Accepts", wire.CodeInvalidRequest, wire.UnconfirmedMax)
	}
	u.parts += parts
	return nil
}

func (u *unconfirmed) add(t ticket) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.tickets = append(u.tickets, t)
}

// take removes all tickets, or the oldest ones whose results are known.
func (u *unconfirmed) take(session *broker.ShareSession, all bool) []ticket {
	u.mu.Lock()
	defer u.mu.Unlock()
	count := 0
	for count < len(u.tickets) && (all || session.Settled(u.tickets[count].parts)) {
		u.parts -= len(u.tickets[count].parts)
		count++
	}
	taken := slices.Clone(u.tickets[:count])
	u.tickets = slices.Delete(u.tickets, 0, count)
	return taken
}

// exchange applies no Accepts if it returns an error.
func (c *call) exchange(ctx context.Context, request *wire.Exchange) (wire.Message, error) {
	if request.Mode > wire.ModeConfirm {
		return nil, fmt.Errorf("%w: Exchange has no mode %d", wire.CodeInvalidRequest, request.Mode)
	}
	session, err := c.sessionFor(&request.Acquire)
	if err == nil && len(request.Accepts) > 0 {
		err = c.accept(session, request)
	}
	if err != nil {
		return nil, err
	}
	response := new(wire.Exchanged)
	if request.Mode != wire.ModeConfirm && c.fetchJobs(ctx, session, &request.Acquire, request.Mode == wire.ModeWatch, &response.Acquired) {
		response.Offered = 1
	}
	for _, t := range c.queue.unconfirmed.take(session, request.Mode == wire.ModeConfirm) {
		session.AwaitAcknowledged(ctx, t.parts)
		response.Confirmations = append(response.Confirmations, wire.Confirmation{Ticket: t.id, Codes: ackCodes(t.parts)})
	}
	return response, nil
}

func (c *call) accept(session *broker.ShareSession, request *wire.Exchange) error {
	if err := c.queue.unconfirmed.reserve(len(request.Accepts)); err != nil {
		return err
	}
	parts := make([]broker.ShareAcks, len(request.Accepts))
	for i, a := range request.Accepts {
		part := &parts[i]
		part.Topic, part.Partition, part.Acks = a.Partition.Topic, a.Partition.Number, make([]share.Ack, len(a.Ranges))
		for j, r := range a.Ranges {
			part.Acks[j] = share.Ack{First: r.First, Last: r.Last, Type: share.Accept}
		}
		_, part.Err = c.topicFor(meta.OpRead, part.Topic)
	}
	session.StartAcknowledgeRelaxed(parts)
	for i := range parts {
		parts[i].Acks = nil // only their result is kept
	}
	c.queue.unconfirmed.add(ticket{request.Ticket, parts})
	return nil
}

func ackCodes(parts []broker.ShareAcks) []wire.Code {
	codes := make([]wire.Code, len(parts))
	for i := range parts {
		codes[i] = codeOf(parts[i].Err)
	}
	return codes
}
