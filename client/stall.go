package client

// Consumers and workers retry without end, so they report the failures that last. A leader change or a rolling restart
// is over sooner and logs nothing.

import (
	"cmp"
	"time"
)

// stallTimer measures for how long an operation has kept failing. Assign the zero value after a success.
type stallTimer struct {
	last  time.Time // of the last failure
	total time.Duration
}

// failed notes a failure, and returns true each time the failures have lasted for another limit. The time between two
// of them counts for at most a third of that, because an application that polls rarely also retries rarely.
func (t *stallTimer) failed(now time.Time, limit time.Duration) bool {
	if !t.last.IsZero() {
		t.total += min(now.Sub(t.last), limit/3+1)
	}
	t.last = now
	if t.total < limit {
		return false
	}
	t.total = 0
	return true
}

// stableAfter is how long a subscription has to last to count as a success. A broker reports a partition's error later
// than it accepts the subscription.
const stableAfter = time.Second

// warnOfStalledPartitions follows a reconcile, whose error is err.
func (s *Consumer) warnOfStalledPartitions(err error) {
	now := time.Now()
	for _, c := range s.cursors {
		switch {
		case c.paused && c.resolved(), c.feed != nil && now.Sub(c.stall.last) >= stableAfter:
			c.stall, c.retries, c.lastErr = stallTimer{}, backoff{}, nil
		case c.feed == nil && c.stall.failed(now, s.client.config.BrokerTimeout):
			cause := cmp.Or(c.lastErr, err, ErrTimeout)
			if s.view.leader(c.id) == "" {
				cause = errNoAddress
			}
			s.client.log.warn("cannot read a partition; still trying", "topic", c.Topic, "partition", c.Partition, "error", cause)
		}
	}
}

// warnOfMissingTopics covers group members, from whom the coordinator takes such a topic without an error, and other
// consumers, whose Poll reports it only once.
func (c *Client) warnOfMissingTopics(view *snapshot, group string, topics []string) {
	for _, name := range topics {
		if view.topic(name) == nil {
			c.log.warn("cannot read a subscribed topic; waiting for it", "topic", name, "group", group, "error", view.whyMissing(name))
		}
	}
}
