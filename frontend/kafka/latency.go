package kafka

import (
	"math/bits"
	"sync/atomic"
	"time"

	"ringlog/broker/clientmetrics"
)

// Latencies are counted in classes, two to each doubling: a percentile is known to within a third, and the 45
// APIs of a scrape stay small.
const (
	latencyShift   = 16 // the first class ends at 1 << 16 ns, 66 µs
	latencyOctaves = 17 // and the last but one at 8.6 s
	// latencyClasses is how many classes there are; the last has no end.
	latencyClasses = 1 + 2*latencyOctaves + 1
)

// Latencies says how long requests of an API took.
type Latencies struct {
	// Classes counts requests by how long they took; see LatencyLimit.
	Classes [latencyClasses]int64
	// Sum is the time of all of them together.
	Sum time.Duration
}

// LatencyLimit returns where a class ends: requests that took less are in this class or an
// earlier one. REQUIRES: 0 ≤ class < latencyClasses-1.
func LatencyLimit(class int) time.Duration {
	octave := time.Duration(1) << (latencyShift + class/2)
	if class%2 == 1 {
		return octave + octave/2
	}
	return octave
}

// latencyClass returns the class of a duration.
func latencyClass(took time.Duration) int {
	if took < 1<<latencyShift {
		return 0
	}
	octave := bits.Len64(uint64(took)) - 1 - latencyShift
	if octave >= latencyOctaves {
		return latencyClasses - 1
	}
	return 1 + 2*octave + int(uint64(took)>>(latencyShift+octave-1)&1)
}

// latencies is Latencies while they are being counted.
type latencies struct {
	classes [latencyClasses]atomic.Int64
	sum     atomic.Int64
}

func (l *latencies) count(took time.Duration) {
	l.classes[latencyClass(took)].Add(1)
	l.sum.Add(int64(took))
}

func (l *latencies) addTo(total *Latencies) {
	for class := range l.classes {
		total.Classes[class] += l.classes[class].Load()
	}
	total.Sum += time.Duration(l.sum.Load())
}

// instant is the monotonic time.
func instant() time.Duration { return clientmetrics.Now() }
