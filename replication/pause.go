package replication

import "time"

// Pause returns how long after the last Step the next one is due if nothing happens. It is TickInterval while a
// partition waits for a time or a throttle is set, and otherwise lasts until the next disk check or link timeout.
func (n *Node) Pause() time.Duration {
	if len(n.timed) > 0 || n.settings.LeaderRate > 0 || n.settings.FollowerRate > 0 {
		return TickInterval
	}
	due := n.sweepAt
	for _, l := range n.links {
		if len(l.lanes[laneThrottled].ready) > 0 {
			return TickInterval
		}
		due = min(due, l.heardAt+linkTimeout)
	}
	return max(due-n.now, TickInterval)
}
