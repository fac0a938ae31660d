package replication

import "ringlog/replication/salvage"

// unreplicatedAttempts bounds how long records that were never committed keep a replica out of the ISR.
const unreplicatedAttempts = 2

// keepUnreplicated takes over a truncation that would remove records that this process has acknowledged with acks=1,
// and sets the whole tail aside first. It reports false if the caller should truncate.
func (p *partition) keepUnreplicated(offset int64) bool {
	// A log that has matched its leader's is truncated only to copy a compacted batch again.
	if offset >= max(p.leaderOnlyEnd, p.state.LeaderOnlyEnd) || p.follower != nil && p.follower.accepted {
		return false
	}
	if p.unreplicatedFailures >= unreplicatedAttempts {
		p.node.options.Logger.Error("cannot set aside records that were acknowledged with acks=1; they are lost", "topic", p.topic,
			"partition", p.key.id, "from", offset, "to", p.state.Next-1)
		return false
	}
	p.setAsideAndRewind(offset, salvage.ReasonUnreplicated, true, func(error) { p.unreplicatedFailures++ })
	return true
}
