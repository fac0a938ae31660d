package stages

import (
	"math/bits"
	"time"
)

// There are four classes to each doubling from 1 µs to 34 s, one class below and one above.
// Brokers exchange histograms, so these values must not change.
const (
	firstShift = 10
	octaves    = 25
	classes    = 1 + 4*octaves + 1
)

// Histogram counts requests by duration.
type Histogram struct {
	Counts [classes]int64
	// Seconds is the sum of the durations.
	Seconds float64
}

// Histograms has one Histogram for each Stage.
type Histograms [Count]Histogram

func classOf(took time.Duration) int {
	if took < 1<<firstShift {
		return 0
	}
	top := bits.Len64(uint64(took)) - 1
	return min(1+4*(top-firstShift)+int(took>>(top-2)&3), classes-1)
}

// lowerBound returns the shortest duration of a class, in seconds.
func lowerBound(class int) float64 {
	if class == 0 {
		return 0
	}
	return (time.Duration(4+(class-1)%4) << (firstShift - 2 + (class-1)/4)).Seconds()
}

// Add adds the requests of another histogram.
func (h *Histogram) Add(other *Histogram) {
	for class, count := range &other.Counts {
		h.Counts[class] += count
	}
	h.Seconds += other.Seconds
}

// Add adds the requests of other histograms.
func (all *Histograms) Add(other *Histograms) {
	for stage := range all {
		all[stage].Add(&other[stage])
	}
}

// Requests returns the number of requests.
func (h *Histogram) Requests() (total int64) {
	for _, count := range &h.Counts {
		total += count
	}
	return total
}

// Mean returns the average duration in seconds, or 0 without requests.
func (h *Histogram) Mean() float64 { return h.Seconds / float64(max(h.Requests(), 1)) }

// Quantile returns the duration in seconds that a share of the requests did not exceed, interpolated within its class.
// It is 0 without requests.
func (h *Histogram) Quantile(share float64) float64 {
	rank := share * float64(h.Requests())
	for class, count := range &h.Counts {
		if count > 0 && rank <= float64(count) {
			return lowerBound(class) + (lowerBound(class+1)-lowerBound(class))*rank/float64(count)
		}
		rank -= float64(count)
	}
	return 0
}
