// Package stalls explains slow produce requests. It splits the time of each by cause, from what package stages has
// measured and from what happened to the process meanwhile, and keeps the results of the last hour.
//
// Time gets a cause only if a measurement supports it. The rest is reported as unattributed.
package stalls

import (
	"sort"
	"time"

	"ringlog/internal/base/stages"
)

// split is a duration for each cause.
type split [stages.Causes]time.Duration

// evidence is what happened during a request. Each list is in order, without overlaps.
type evidence struct {
	// collected has the stop-the-world pauses, and unscheduled the periods in which a timer of the process was overdue.
	collected, unscheduled []stages.Span
	// During collecting and throttled, waits for a CPU are due to those.
	collecting, throttled []stages.Span
	shard                 stages.Spans
}

// cover divides a period into the parts within spans and those between them.
func cover(spans []stages.Span, from, to time.Duration, within func(stages.Span), between func(from, to time.Duration)) {
	for i := sort.Search(len(spans), func(i int) bool { return spans[i].To > from }); i < len(spans) && spans[i].From < to && from < to; i++ {
		span := stages.Span{From: max(spans[i].From, from), To: min(spans[i].To, to), Cause: spans[i].Cause}
		if from < span.From {
			between(from, span.From)
		}
		within(span)
		from = span.To
	}
	if from < to {
		between(from, to)
	}
}

// attribution walks through one request.
type attribution struct {
	*evidence
	split
	at, end time.Duration
}

// shardUse says which of the shard's spans can delay a phase.
type shardUse uint8

const (
	offShard shardUse = iota
	onShard
	// besideShard ignores short runs: the request waits for something else meanwhile.
	besideShard
	// inInbox adds the shard's submissions: it would have woken for the request, unless it was blocked in one.
	inInbox
)

// attribute splits r.Took.
func attribute(r *stages.Request, e *evidence) split {
	a := attribution{evidence: e, at: r.Began - r.Arrival.Socket, end: r.Ended[stages.Response]}
	a.split[stages.Memory], a.split[stages.Quota], a.split[stages.EarlierRequest] = r.Arrival.Memory, r.Arrival.Quota, r.Arrival.Earlier
	connection, waking, writing := offShard, stages.CPU, stages.Unattributed
	if r.Arrival.OnLoop { // a loop that was woken may be serving other connections
		connection, waking = onShard, stages.Unattributed
	}
	if r.Delivery.Full {
		writing = stages.Socket
	}
	a.advance(r.Began, offShard, stages.Socket)
	a.advance(r.Ended[stages.Validation], connection, r.Check)
	a.store(&r.Storage)
	a.advance(r.Ended[stages.Replication], onShard, stages.Unattributed)
	a.advance(r.Delivery.ReadyAt, offShard, stages.EarlierRequest)
	a.advance(r.Delivery.WritingAt, connection, waking)
	a.advance(a.end, connection, writing)
	return a.split
}

func (a *attribution) store(s *stages.Storage) {
	a.advance(s.TakenAt, inInbox, stages.Unattributed)
	if s.AppendedAt == 0 && s.Room != stages.Unattributed { // it was rejected while it waited
		a.advance(s.AnsweredAt, besideShard, s.Room)
	}
	a.advance(s.AppendedAt, besideShard, s.Room)
	if s.AppendedAt != 0 {
		a.advance(s.StoredAt, besideShard, stages.Device)
		idle := max(a.split[stages.Device]-max(s.Device, 0), 0)
		a.split[stages.Device] -= idle
		a.split[stages.Unattributed] += idle
	}
	if s.Replicated {
		a.advance(s.AnsweredAt, besideShard, stages.Follower)
	}
}

// advance attributes the time up to a reading of the clock: first to what stopped the process, then to what held up
// the shard, and the rest to what the request was waiting for.
func (a *attribution) advance(to time.Duration, use shardUse, waiting stages.Cause) {
	from := a.at
	a.at = min(max(to, from), a.end)
	rest := func(from, to time.Duration) { a.charge(stages.Span{From: from, To: to, Cause: waiting}) }
	asleep := func(from, to time.Duration) {
		if use != inInbox || to-from < stages.Noticeable {
			rest(from, to)
			return
		}
		cover(a.shard.Submits, from, to, a.charge, rest)
	}
	shard := func(from, to time.Duration) {
		if use == offShard {
			rest(from, to)
			return
		}
		cover(a.shard.Delays, from, to, func(s stages.Span) {
			if use == besideShard && s.Cause == stages.ShardBusy && s.To-s.From < stages.Noticeable {
				s.Cause = waiting
			}
			a.charge(s)
		}, asleep)
	}
	cover(a.collected, from, a.at, a.charge, func(from, to time.Duration) { cover(a.unscheduled, from, to, a.charge, shard) })
}

// charge adds a span to its cause, or to what made a thread wait at that time.
func (a *attribution) charge(s stages.Span) {
	add := func(s stages.Span) { a.split[s.Cause] += s.To - s.From }
	if s.Cause != stages.CPU && s.Cause != stages.ShardBlocked {
		add(s)
		return
	}
	cover(a.throttled, s.From, s.To, add, func(from, to time.Duration) {
		cover(a.collecting, from, to, add, func(from, to time.Duration) { a.split[s.Cause] += to - from })
	})
}
