package controller

import (
	"time"

	"ringlog/meta"
)

// sessionLease returns the lease that a controller with a session timeout grants.
func sessionLease(timeout time.Duration) time.Duration { return timeout / 9 * 7 }

// leaseTimeoutMax bounds how long a mistaken session timeout suspends those of later controllers.
const leaseTimeoutMax = time.Minute

// LimitSessionLease returns how much of a granted lease a broker may use. A longer one, which a controller grants
// below meta.FeatureEarlyFencing, would outlast the timeout that is recorded once that feature is finalized.
func LimitSessionLease(granted time.Duration) time.Duration {
	return min(granted, sessionLease(leaseTimeoutMax))
}

// leaseTimeout returns the timeout from which this controller derives leases. Older releases do not adapt their
// heartbeats to a shorter lease.
func (c *Controller) leaseTimeout(image *meta.Image) time.Duration {
	if !image.Finalized(meta.FeatureEarlyFencing) {
		return c.config.SessionTimeout
	}
	return min(c.config.SessionTimeout, leaseTimeoutMax)
}

// recordedTimeout returns a session timeout that outlasts every lease in effect. Until the metadata can record one,
// all controllers are assumed to have the same.
func (c *Controller) recordedTimeout(image *meta.Image) time.Duration {
	if own := c.leaseTimeout(image); !image.Finalized(meta.FeatureEarlyFencing) || image.SessionTimeoutMillis() == own.Milliseconds() {
		return own
	}
	return time.Duration(image.SessionTimeoutMillis()) * time.Millisecond
}

// inheritLeases waits for the longer leases of earlier controllers. A new cluster has no leader that could hold one.
func (c *Controller) inheritLeases(now time.Duration, image *meta.Image) {
	if recorded := c.recordedTimeout(image); recorded > c.config.SessionTimeout && image.TopicCount() > 0 {
		c.inheritedUntil = now + recorded
	}
}

// recordTimeout stores this controller's leaseTimeout: a longer one at once, a shorter one after the inherited leases.
func (c *Controller) recordTimeout(now time.Duration, image *meta.Image) (Decision, bool) {
	if c.recordedTimeout(image) == c.leaseTimeout(image) || now < c.inheritedUntil || len(image.Nodes()) == 0 {
		return Decision{}, false
	}
	return Decision{meta.RecordSessionTimeout{Millis: c.leaseTimeout(image).Milliseconds()}, "session timeout changed"}, true
}
