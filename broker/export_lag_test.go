package broker

import "time"

// SampleLag runs one round of the lag monitor.
func (b *Broker) SampleLag() { b.lag.Round(b.closing) }

// SetLagInterval sets how long the broker keeps what it has read for other coordinators. It starts no monitor.
func (b *Broker) SetLagInterval(d time.Duration) { b.lag.Interval = d }
