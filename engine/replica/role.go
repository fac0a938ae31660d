package replica

import (
	"fmt"
	"slices"

	"ringlog/engine"
	"ringlog/internal/base/planted"
)

// assume takes on a role. A produce that fails here may still be committed later, so its outcome is unknown.
func (p *Partition) assume(nowMillis int64, role *engine.Role, effects []engine.Effect) []engine.Effect {
	leading := role.Kind != engine.RoleFollower && !role.Isolated
	if p.leading && (!leading || role.Epoch != p.epoch) {
		effects = p.reject(effects, notLeader(role), func(parked) bool { return true })
		p.txns.forgetIdentities()
	}
	if role.BelowMinISR && !p.role.BelowMinISR {
		effects = p.reject(effects, ErrNotEnoughReplicasAfterAppend, func(w parked) bool { return !w.append.LeaderOnly })
	}
	if planted.ForgetProducers.On() && leading && !p.leading {
		p.producers = New(Options{}).producers
	}
	p.role, p.epoch, p.leading = *role, role.Epoch, leading
	return p.expire(nowMillis, p.advance(effects))
}

var errIsolated = fmt.Errorf("%w: this broker cannot reach the metadata quorum or an in-sync replica", ErrNotLeader)

func notLeader(role *engine.Role) error {
	if role.Isolated {
		return errIsolated
	}
	return ErrNotLeader
}

// replicated reports whether the partition has other replicas.
func (p *Partition) replicated() bool { return p.role.Kind != engine.RoleSole }

// stored returns the end of what this replica may acknowledge.
func (p *Partition) stored() int64 {
	if p.relaxed {
		return p.frontiers.Written
	}
	return p.frontiers.Durable
}

// committed returns how far the high watermark may advance.
func (p *Partition) committed() int64 {
	switch {
	case !p.replicated():
		return p.stored()
	case p.role.BelowMinISR:
		return p.highWatermark
	}
	return min(p.stored(), p.role.Limit)
}

// satisfied reports whether a waiting produce is as safe as its acks require.
func (p *Partition) satisfied(w parked) bool {
	return w.end <= p.highWatermark || (w.append.LeaderOnly || planted.AcknowledgeRetryEarly.On()) && w.end <= p.stored()
}

// noteDeadline makes sure that expire looks at request in time.
func (p *Partition) noteDeadline(request *engine.Append) {
	if at := request.DeadlineMillis; at != 0 && (p.deadline == 0 || at < p.deadline) {
		p.deadline = at
	}
}

// expire fails the produces whose deadline has passed.
func (p *Partition) expire(nowMillis int64, effects []engine.Effect) []engine.Effect {
	if p.deadline == 0 || nowMillis < p.deadline {
		return effects
	}
	p.deadline = 0
	return p.reject(effects, ErrTimedOut, func(w parked) bool {
		if at := w.append.DeadlineMillis; at != 0 && at <= nowMillis {
			return true
		}
		p.noteDeadline(w.append)
		return false
	})
}

// reject responds with err to the waiting produces that match.
func (p *Partition) reject(effects []engine.Effect, err error, match func(parked) bool) []engine.Effect {
	rejected := func(w parked) bool {
		if !match(w) {
			return false
		}
		effects = append(effects, refusal(w.append, err))
		return true
	}
	for _, q := range [...]*parkedQueue{&p.queue, &p.leaderOnly} {
		for range q.count {
			if w := q.popFront(); !rejected(w) {
				q.push(w)
			}
		}
	}
	p.retries = slices.DeleteFunc(p.retries, rejected)
	return effects
}
