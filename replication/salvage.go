package replication

import (
	"ringlog/engine"
	"ringlog/replication/salvage"
)

// SetAside durably stores the records of a log from request.From on, without blocking. done may be called from any
// goroutine. After a success, undo removes what this call has stored, also without blocking.
type SetAside func(log *engine.Log, request salvage.Request, done func(undo func(), err error))

// setAsideAndRewind truncates the log at offset once the records from there on are in salvage. If they cannot be stored,
// the log keeps them, failed is called, and the follower tries again later.
func (p *partition) setAsideAndRewind(offset int64, reason salvage.Reason, accepted bool, failed func(error)) {
	n, leaderEpoch, end := p.node, p.meta.LeaderEpoch, p.log.State().Next
	rewound := p.beginRewind()
	finish := func(undo func(), err error) {
		switch {
		case err != nil:
			p.rewinding = false
			p.cannotSetAside(leaderEpoch, err, failed)
		case p.removed || p.meta.LeaderEpoch != leaderEpoch || p.log.State().Next != end:
			// The copy can take long. This replica may have been elected for those very records.
			undo()
			rewound(nil)
		default:
			n.metrics.Truncations++
			n.options.Engine.StartRewind(p.log, offset, rewound)
		}
	}
	if n.options.SetAside == nil {
		finish(nil, salvage.ErrUnavailable)
	} else {
		request := salvage.Request{Topic: p.topic, TopicID: p.key.topic, Partition: p.key.id, Log: p.replica.ID, From: offset, Reason: reason, Accepted: accepted}
		n.options.SetAside(p.log, request, func(undo func(), err error) { n.post(eventFunc(func() { finish(undo, err) })) })
	}
}

func (p *partition) cannotSetAside(leaderEpoch int32, err error, failed func(error)) {
	n := p.node
	if p.touch(); p.removed || p.meta.LeaderEpoch != leaderEpoch {
		return
	}
	if n.now >= p.complainAt {
		p.complainAt = n.now + faultRetry
		n.options.Logger.Error("cannot set aside records that the leader lacks; not truncating", "topic", p.topic, "partition", p.key.id, "error", err)
	}
	p.backoff = retryMax
	p.retry()
	p.retryAt = n.now + setAsideRetry
	failed(err)
}

// setAsideRetry is the pause after a failed attempt, which may have copied a lot.
const setAsideRetry = 20 * retryMax
