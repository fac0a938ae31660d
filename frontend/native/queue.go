package native

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/group/share"
	"ringlog/internal/base/pacing"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

// acquireWaitMax keeps a waiting Acquire within requestTimeout.
const acquireWaitMax = 20 * time.Second

// queueLocks is a connection's share session, which holds its record locks.
type queueLocks struct {
	unconfirmed unconfirmed

	mu        sync.Mutex
	group     string
	session   *broker.ShareSession // nil until the first Acquire
	closed    bool
	noWait    bool               // the client has finished sending
	interrupt context.CancelFunc // ends the wait of the latest Acquire
	notBefore time.Time          // of the next Acquire, by the fetch quota
}

// open returns the session. A connection serves one group.
func (q *queueLocks) open(b *broker.Broker, groupID string) (_ *broker.ShareSession, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.closed:
		return nil, wire.CodeUnavailable
	case q.session == nil:
		q.group = groupID
		q.session, err = b.Queues().OpenSession(groupID)
	case q.group != groupID:
		return nil, fmt.Errorf("%w: this connection already serves queue %q", wire.CodeInvalidRequest, q.group)
	}
	return q.session, err
}

// close releases the connection's locks.
func (q *queueLocks) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed = true; q.session != nil {
		go q.session.Close() // the caller may be an event loop
	}
}

func (q *queueLocks) isClosed() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.closed
}

// stopWaiting ends the wait of the current Acquire and of any later one.
func (q *queueLocks) stopWaiting() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.noWait = true; q.interrupt != nil {
		q.interrupt()
	}
}

// supersede ends the wait of the previous Acquire and returns how long the quota delays this one.
func (q *queueLocks) supersede(interrupt context.CancelFunc) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.interrupt != nil {
		q.interrupt()
	}
	if q.interrupt = interrupt; q.noWait {
		interrupt()
	}
	return time.Until(q.notBefore)
}

// throttle delays Acquire only. Muting the connection would hold up renewals and so cost locks.
func (q *queueLocks) throttle(pause time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.notBefore = time.Now().Add(pause)
}

func (c *call) queueHeartbeat(ctx context.Context, request *wire.QueueHeartbeat) (wire.Message, error) {
	host, _, _ := net.SplitHostPort(c.conn.RemoteAddr().String())
	m := request.Member
	result, err := c.broker.ShareHeartbeat(ctx, &group.ShareHeartbeat{
		GroupID: m.Group, MemberID: m.ID, Epoch: m.Epoch, Names: request.Topics, ClientID: c.clientID, ClientHost: "/" + host,
		RinglogWorker: true,
	})
	if err != nil {
		return nil, fenceIfGroupIsGone(m, err)
	}
	response := &wire.Assignment{Epoch: result.Epoch, IntervalMillis: result.HeartbeatIntervalMillis}
	for _, assigned := range result.Assignment { // always complete, because the request names the topics
		for _, p := range assigned.Partitions {
			response.Partitions = append(response.Partitions, wire.Partition{Topic: assigned.Topic, Number: p})
		}
	}
	return response, nil
}

func (c *call) acquire(ctx context.Context, request *wire.Acquire) (wire.Message, error) {
	session, err := c.sessionFor(request)
	if err != nil {
		return nil, err
	}
	response := new(wire.Acquired)
	c.fetchJobs(ctx, session, request, false, response)
	return response, nil
}

// sessionFor checks a request, and returns the connection's share session.
func (c *call) sessionFor(request *wire.Acquire) (*broker.ShareSession, error) {
	if request.WaitMillis < 0 || request.RecordsMax < 1 && len(request.Partitions) > 0 {
		return nil, fmt.Errorf("%w: Acquire needs a positive record limit and no negative wait", wire.CodeInvalidRequest)
	}
	return c.queue.open(c.broker, request.Group)
}

// fetchJobs fills response. With watch it locks nothing, and reports whether it could.
func (c *call) fetchJobs(ctx context.Context, session *broker.ShareSession, request *wire.Acquire, watch bool, response *wire.Acquired) (offered bool) {
	ctx, interrupt := context.WithCancel(ctx)
	defer interrupt()
	pause := c.queue.supersede(interrupt)
	response.LockMillis = session.LockMillis()
	fetch := broker.ShareFetch{
		RecordsMax: int(request.RecordsMax), BytesMax: c.security.FetchBytesMax(c.clientID, pushBytesMax), Exact: true, Excerpts: true, Watch: watch,
		Wait: min(time.Duration(request.WaitMillis)*time.Millisecond, acquireWaitMax), AuthorizedIndex: c.broker.Image().Index,
	}
	if fetch.Partitions = c.readable(request.Partitions, response); len(fetch.Partitions) == 0 {
		session.DeclineOffer()
		return false
	}
	c.protocol.options.Memory.Give(&c.holding) // others must not wait for an idle worker
	deposit := 0
	if pause <= 0 && !watch {
		deposit, pause = c.security.ReserveFetch(c.clientID, fetch.BytesMax)
		c.throttleAcquire(pause)
	}
	if pause > 0 {
		session.DeclineOffer()
		pacing.Sleep(ctx, min(pause, fetch.Wait))
		return false
	}
	records := session.Fetch(ctx, fetch)
	defer records.Release()
	if c.queue.isClosed() { // the session may not know it yet
		records.GiveBack(wire.CodeUnavailable)
	}
	for i := range records.Parts {
		response.Deliveries = append(response.Deliveries, c.delivery(request.Group, records, &records.Parts[i]))
	}
	if !watch {
		c.throttleAcquire(c.security.SettleFetch(c.clientID, deposit, records.Bytes))
	}
	return records.Offered
}

func (c *call) throttleAcquire(pause time.Duration) {
	c.security.CountPause(pause)
	c.queue.throttle(pause)
}

// readable returns the distinct partitions that the principal may read, and adds an error for each other one.
func (c *call) readable(partitions []wire.Partition, response *wire.Acquired) (allowed []broker.SharePartition) {
	seen := map[wire.Partition]bool{}
	for _, p := range partitions {
		if seen[p] {
			continue
		}
		seen[p] = true
		if _, err := c.topicFor(meta.OpRead, p.Topic); err != nil {
			response.Deliveries = append(response.Deliveries, wire.Delivery{Partition: p, Code: codeOf(err)})
		} else {
			allowed = append(allowed, broker.SharePartition{Topic: p.Topic, Partition: p.Number})
		}
	}
	return allowed
}

// delivery checks access again, because it may have been revoked during the wait.
func (c *call) delivery(groupID string, records *broker.ShareRecords, part *broker.SharePart) wire.Delivery {
	d := wire.Delivery{Partition: wire.Partition{Topic: part.Topic, Number: part.Partition}}
	topic, err := c.topicFor(meta.OpRead, part.Topic)
	if err == nil {
		err = c.security.Check(meta.OpRead, meta.ACLGroup, groupID)
	}
	if d.Code = codeOf(err); err != nil {
		records.Withhold(part, err)
		return d
	}
	d.Topic, d.Code, d.Batches = topic.Name, codeOf(part.Err), bytes.Join(part.Batches, nil)
	for _, a := range part.Acquired {
		d.Locked = append(d.Locked, wire.Locked{First: a.First, Last: a.Last, Count: a.Count})
	}
	return d
}

// acknowledge applies each record on its own, so that one lost lock does not fail the others.
func (c *call) acknowledge(ctx context.Context, request *wire.Acknowledge) (wire.Message, error) {
	session, err := c.queue.open(c.broker, request.Group)
	if err != nil {
		return nil, err
	}
	parts := make([]broker.ShareAcks, len(request.Records))
	for i, a := range request.Records {
		part := &parts[i]
		part.Topic, part.Partition = a.Partition.Topic, a.Partition.Number
		part.Acks = []share.Ack{{First: a.Offset, Last: a.Offset, Type: share.AckType(a.Outcome), DelayMillis: int64(a.DelayMillis), Reason: a.Reason}}
		if _, part.Err = c.topicFor(meta.OpRead, part.Topic); part.Err == nil && a.Outcome == 0 { // Kafka's gap
			part.Err = share.ErrInvalidAck
		}
	}
	session.Acknowledge(ctx, parts)
	return &wire.Acknowledged{Codes: ackCodes(parts)}, nil
}
