package controller

import "time"

// sessionLease returns the lease that a controller with a session timeout grants. sessionTimeout is its inverse.
func sessionLease(timeout time.Duration) time.Duration { return timeout / 9 * 7 }
func sessionTimeout(lease time.Duration) time.Duration { return lease / 7 * 9 }

// LongestLease is a node's record of the longest session lease that another node may still hold. A controller grants
// all nodes the same length, so any of them can tell its successor how long to wait.
type LongestLease struct {
	length time.Duration
	// shorter is the longest lease received since the last one of length, which no node holds after forgetAt.
	shorter, forgetAt time.Duration
}

// Length returns Heartbeat.LongestLease.
func (l *LongestLease) Length() time.Duration { return l.length }

// Record notes a lease that this node has received.
func (l *LongestLease) Record(now, lease time.Duration) {
	if l.shorter == 0 {
		l.forgetAt = now + sessionTimeout(l.length)
	}
	if l.shorter = max(l.shorter, lease); lease >= l.length || now >= l.forgetAt {
		*l = LongestLease{length: l.shorter}
	}
}
