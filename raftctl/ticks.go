package raftctl

import "time"

// tickClock schedules raft's ticks so that the loop wakes only for those that can have an effect.
type tickClock struct {
	interval time.Duration
	next     time.Time // of the first tick that has not been delivered
	quiet    int       // ticks from next on that may be put off
}

// pause returns how long the loop may sleep if the given number of ticks have no effect.
func (t *tickClock) pause(now time.Time, quiet int) time.Duration {
	t.quiet = quiet
	return t.next.Sub(now) + time.Duration(quiet)*t.interval
}

// due returns how many ticks to deliver now. Ticks that were missed during an fsync or a suspension are dropped:
// the leader's messages may be waiting, and must not lose against an election timeout.
func (t *tickClock) due(now time.Time) int {
	if now.Before(t.next) {
		return 0
	}
	count := int(now.Sub(t.next)/t.interval) + 1
	t.next = t.next.Add(time.Duration(count) * t.interval)
	if count > t.quiet+1 {
		return max(t.quiet, 1)
	}
	return count
}
