package broker

import (
	"slices"
	"time"

	"ringlog/group"
)

// SampleLag runs one round of the lag monitor.
func (b *Broker) SampleLag() { b.lag.Round(b.closing) }

// SetLagInterval sets how long the broker keeps what it has read for other coordinators. It starts no monitor.
func (b *Broker) SetLagInterval(d time.Duration) { b.lag.Interval = d }

// LogRange returns what the broker's coordinators would learn about a partition.
func (b *Broker) LogRange(name group.TopicPartition) (group.LogRange, bool) {
	found, ok := b.lag.LogRanges(b.closing, slices.Values([]group.TopicPartition{name}))[name]
	return found, ok
}
