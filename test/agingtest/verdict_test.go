package agingtest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// warmUp is longer than the longest retention, together with its roll, check and deletion delays.
const warmUp = 4 * time.Minute

type trend int

const (
	level     trend = iota // must not keep rising
	bounded                // may rise up to its bound
	advancing              // a counter that must rise in each third of the run
)

// A figure is a measured quantity and what is expected of it.
type figure struct {
	name         string
	trend        trend
	slack, share float64       // a rise of slack plus this share of the first level is noise
	bound        float64       // 0 is none
	fills        time.Duration // how long its histories take to fill; the warm-up of a run that is twice as long
}

type point struct {
	at    time.Duration
	value float64
}

// thirds splits the values after the warm-up by time.
func (f figure) thirds(points []point, length time.Duration) (parts [3][]float64) {
	from := warmUp
	if length >= 2*f.fills {
		from = max(from, f.fills)
	}
	for _, p := range points {
		if p.at >= from {
			i := min(3*(p.at-from)/(length-from), 2)
			parts[i] = append(parts[i], p.value)
		}
	}
	return parts
}

// levels returns the lower quartile of each third. Stalls and restarts add peaks, whereas a leak lifts the floor.
func levels(parts [3][]float64) (quartiles [3]float64) {
	for i, part := range parts {
		if len(part) > 0 {
			quartiles[i] = slices.Sorted(slices.Values(part))[len(part)/4]
		}
	}
	return quartiles
}

// checkBound fails if three samples in a row exceed the bound.
func (f figure) checkBound(points []point) error {
	for i := 2; i < len(points) && f.bound > 0; i++ {
		if min(points[i-2].value, points[i-1].value, points[i].value) > f.bound {
			return fmt.Errorf("%s is %.2f after %s, above its bound of %g", f.name, points[i].value, points[i].at, f.bound)
		}
	}
	return nil
}

// verdict judges the samples of a complete run.
func (f figure) verdict(points []point, length time.Duration) error {
	parts := f.thirds(points, length)
	for i, part := range parts {
		if len(part) == 0 {
			return fmt.Errorf("%s has no sample in third %d of the run", f.name, i+1)
		}
		if f.trend == advancing && part[0] == part[len(part)-1] {
			return fmt.Errorf("%s made no progress in third %d of the run", f.name, i+1)
		}
	}
	l := levels(parts)
	noise := f.slack + f.share*l[0]
	risesThroughout := l[2]-l[0] > noise && min(l[1]-l[0], l[2]-l[1]) > noise/4
	risesLate := l[2]-max(l[0], l[1]) > 3*noise
	if f.trend == level && (risesThroughout || risesLate) {
		return fmt.Errorf("%s keeps rising: %.2f", f.name, l)
	}
	return f.checkBound(points)
}

func TestVerdict(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	peak := func() int { return random.IntN(3) / 2 * random.IntN(300) }
	for _, c := range []struct {
		name    string
		trend   trend
		minutes int
		value   func(minute int) int
		passes  bool
	}{
		{"warm-up", level, 120, func(m int) int { return 25 * min(m, 4) }, true},
		{"peaks", level, 120, func(int) int { return 100 + peak() }, true},
		{"sawtooth", level, 120, func(m int) int { return 100 + m%13*10 }, true},
		{"plateau", level, 120, func(m int) int { return 100 + min(m, 40) }, true},
		{"leak under peaks", level, 120, func(m int) int { return 100 + m/3 + peak() }, false},
		{"late leak", level, 120, func(m int) int { return 100 + 8*max(m-80, 0) }, false},
		{"samples end", level, 60, func(int) int { return 100 }, false},
		{"below the bound", bounded, 120, func(m int) int { return m }, true},
		{"above the bound", bounded, 120, func(int) int { return 501 }, false},
		{"progress", advancing, 120, func(m int) int { return m }, true},
		{"stuck", advancing, 120, func(m int) int { return min(m, 70) }, false},
	} {
		var points []point
		for m := range c.minutes {
			points = append(points, point{time.Duration(m) * time.Minute, float64(c.value(m))})
		}
		f := figure{name: c.name, trend: c.trend, slack: 5, share: 0.1, bound: 500}
		if err := f.verdict(points, 2*time.Hour); (err == nil) != c.passes {
			t.Errorf("%s: verdict %v", c.name, err)
		}
	}
}
