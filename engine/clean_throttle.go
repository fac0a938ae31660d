package engine

import "time"

// charge counts bytes that were read or written against log.cleaner.io.max.bytes.per.second, which the shards divide.
func (c *cleaner) charge(bytes int64) {
	s := c.shard
	if s.options.CleanBytesPerSecond > 0 {
		rate := max(s.options.CleanBytesPerSecond/s.share.engine, 1)
		c.readyAt = max(c.readyAt, s.now) + time.Duration(float64(bytes)/float64(rate)*float64(time.Second))
	}
}

// throttled reports whether that limit delays the next read.
func (c *cleaner) throttled() bool { return c.readyAt > c.shard.now }

// awaitThrottle waits until the limit allows the next read.
func (p *cleanPass) awaitThrottle() error {
	s := p.job.shard
	for s.cleaner.throttled() {
		if err := p.sleep(min(s.cleaner.readyAt-s.now, time.Second)); err != nil { // the rate may be raised meanwhile
			return err
		}
	}
	return p.stopped()
}

// sleep waits for d, or until the pass must end, and then returns why.
func (p *cleanPass) sleep(d time.Duration) error {
	s, w := p.job.shard, sleeper{job: p.job}
	s.timers.set(&w.timer, s.now+d, &w)
	defer s.timers.clear(&w.timer)
	if err := p.job.until(func() bool { return w.fired || p.stopped() != nil }); err != nil {
		return err
	}
	return p.stopped()
}
