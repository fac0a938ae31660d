package scheduler

import (
	"math/bits"
	"time"
)

// Meter counts the recent bytes of a log or a topic. They halve with each Period.
type Meter struct{ bytes, period int64 }

// Add counts a batch.
func (m *Meter) Add(now time.Duration, bytes int64) {
	period := max(int64(now/Period), m.period)
	m.bytes, m.period = m.bytes>>(period-m.period)+bytes, period
}

// Weight says how heavy a log is, on a logarithmic scale.
type Weight uint8

// weights has the bytes that were appended at each Weight.
type weights [64]int64

// Weigh multiplies a log's bytes by its topic's, so that a load is not light merely because it has many partitions.
func Weigh(log, topic Meter) Weight {
	return Weight(min(bits.Len64(uint64(log.bytes))+bits.Len64(uint64(topic.bytes)), len(weights{})-1))
}

// lightMax returns the highest weight of a light log.
func (w *weights) lightMax() Weight {
	var total, lighter int64
	for _, bytes := range w {
		total += bytes
	}
	for weight, bytes := range w {
		if lighter += bytes; lighter > total/lightShare {
			return Weight(max(weight-lightMargin, 0))
		}
	}
	return 0
}
