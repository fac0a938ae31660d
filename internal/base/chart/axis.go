package chart

import (
	"math"
	"slices"
)

// axis maps values to pixels. Its range is from its first tick to its last.
type axis struct {
	ticks    []float64
	labels   []string
	log      bool
	from, to float64
}

// newAxis covers values with round ticks. A linear axis includes zero.
func newAxis(values []float64, log bool, from, to float64) axis {
	a := axis{log: log, from: from, to: to}
	if len(values) == 0 {
		values = []float64{1}
	}
	low, high := slices.Min(values), slices.Max(values)
	if log {
		first := math.Floor(math.Log10(low))
		for power := first; power <= max(first+1, math.Ceil(math.Log10(high))); power++ {
			a.ticks = append(a.ticks, math.Pow(10, power))
		}
	} else {
		if low, high = min(low, 0), max(high, 0); high-low < 1e-12 {
			high = 1
		}
		step := roundStep(high/6 - low/6)
		for i := math.Floor(low / step); i <= math.Ceil(high/step); i++ {
			a.ticks = append(a.ticks, i*step)
		}
	}
	for _, tick := range a.ticks {
		a.labels = append(a.labels, Number(tick))
	}
	return a
}

// roundStep rounds up to 1, 2 or 5 times a power of ten.
func roundStep(step float64) float64 {
	power := math.Pow(10, math.Floor(math.Log10(step)))
	for _, factor := range []float64{1, 2, 5} {
		if factor*power >= step {
			return factor * power
		}
	}
	return 10 * power
}

func categoryAxis(labels []string, from, to float64) axis {
	a := axis{labels: labels, from: from, to: to}
	for i := range max(len(labels), 2) {
		a.ticks = append(a.ticks, float64(i))
	}
	return a
}

func (a axis) pixel(v float64) float64 {
	low, high := a.ticks[0], a.ticks[len(a.ticks)-1]
	if v = max(v, low); a.log {
		v, low, high = math.Log(v), math.Log(low), math.Log(high)
	}
	return a.from + (v-low)/(high-low)*(a.to-a.from)
}
