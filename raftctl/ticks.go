package raftctl

import "time"

// tickClock schedules raft's ticks so that the loop wakes only for those that can have an effect.
type tickClock struct {
	interval time.Duration
	next     time.Time // of the first tick that has not been delivered
	quiet    int       // ticks from next on that may be put off
}

// pause returns how long the loop may sleep if the given number of ticks have no effect. As with a time.Ticker, at
// most one tick remains from the time in which the loop was working: the leader may have been busy with the same entries.
func (t *tickClock) pause(now time.Time, quiet int) time.Duration {
	t.quiet, t.next = quiet, t.next.Add(max(now.Sub(t.next), 0).Truncate(t.interval))
	return t.next.Sub(now) + time.Duration(quiet)*t.interval
}

// due returns how many ticks to deliver now. A late wakeup means that the process was suspended, perhaps also before
// the timer expired, so twice the delay is dropped: the leader's messages must not lose against an election timeout.
func (t *tickClock) due(now time.Time) int {
	if now.Before(t.next) {
		return 0
	}
	count := int(now.Sub(t.next)/t.interval) + 1
	t.next = t.next.Add(time.Duration(count) * t.interval)
	late := max(count-t.quiet-1, 0)
	return max(count-2*late, 1)
}
