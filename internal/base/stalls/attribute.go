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
	receiving, connection := offShard, offShard
	if r.Arrival.OnLoop && e.shard.Hosted {
		receiving, connection = besideShard, onShard
	}
	a.advance(r.Began, receiving, stages.Socket)
	a.disown(stages.Socket, r.Arrival.Reading)
	a.advance(r.QueuedUntil, offShard, stages.EarlierRequest)
	if r.Check == stages.Unattributed && r.QueuedUntil == 0 {
		a.advance(r.Ended[stages.Validation], connection, stages.Unattributed)
	} else {
		a.advance(r.Ended[stages.Validation], offShard, r.Check)
	}
	a.store(&r.Storage)
	a.advance(r.Ended[stages.Replication], onShard, stages.Unattributed)
	a.deliver(r, connection)
	return a.split
}

func (a *attribution) deliver(r *stages.Request, connection shardUse) {
	d, completing, waking := &r.Delivery, stages.EarlierRequest, stages.CPU
	if d.Own {
		completing = stages.Unattributed
	}
	if r.Arrival.OnLoop { // a loop that was woken may be serving other connections
		waking = stages.Unattributed
	}
	switch {
	case !r.Coarse:
		a.advance(d.ReadyAt, offShard, completing)
	case d.Own:
		a.advance(d.ReadyAt, onShard, completing)
	default:
		a.advance(d.ReadyAt, besideShard, completing)
	}
	a.advance(d.WritingAt, connection, waking)
	if d.Full { // a full socket takes the connection off its loop
		a.advance(a.end, offShard, stages.Socket)
	} else {
		a.advance(a.end, connection, stages.Unattributed)
	}
}

// disown makes some of a cause's time unattributed.
func (a *attribution) disown(cause stages.Cause, took time.Duration) {
	took = min(max(took, 0), a.split[cause])
	a.split[cause] -= took
	a.split[stages.Unattributed] += took
}

func (a *attribution) store(s *stages.Storage) {
	a.advance(s.TakenAt, inInbox, stages.Unattributed)
	if s.AppendedAt == 0 { // it was rejected, or it repeats a batch whose waits it has not measured
		a.advance(s.AnsweredAt, besideShard, s.Room)
		return
	}
	a.advance(s.AppendedAt, besideShard, s.Room)
	a.advance(s.StoredAt, besideShard, stages.Device)
	a.disown(stages.Device, a.split[stages.Device]-s.Device)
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
