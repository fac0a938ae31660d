package lag_test

import (
	"testing"
	"time"

	"ringlog/group/lag"
)

// BenchmarkMonitor is a look at 32,768 partitions of a group, and what a scrape of them costs.
func BenchmarkMonitor(b *testing.B) {
	look := lag.GroupLook{Group: "billing", Topics: []lag.TopicLook{{Topic: "orders", Partitions: make([]lag.PartitionLook, 32_768)}}}
	partitions := look.Topics[0].Partitions
	m, now := lag.NewMonitor(), noon
	pass := func() {
		now = now.Add(5 * time.Second)
		for i := range partitions {
			p := &partitions[i]
			p.Partition = int32(i)
			p.Observation = lag.Observation{At: now, Committed: p.Committed + 500, End: p.Committed + 2000, NextTimestamp: now.Add(-15 * time.Second), Retention: time.Hour}
		}
	}
	pass()
	m.Step(now, &look)
	b.Run("step", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			pass()
			m.Step(now, &look)
		}
	})
	b.Run("snapshot", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			m.Snapshot()
		}
	})
}
