package console

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// A plot is drawn in a box of this size, which the browser stretches.
const plotWidth, plotHeight = 1000, 100

// series is one line of a plot, oldest point first.
type series struct {
	name   string
	times  []time.Time
	values []float64
}

// seriesOf takes a series from points. value returns nil where a point has none.
func seriesOf[P any](name string, points []P, value func(*P) (time.Time, *float64)) series {
	s := series{name: name}
	for i := range points {
		if at, v := value(&points[i]); v != nil {
			s.times, s.values = append(s.times, at), append(s.values, *v)
		}
	}
	return s
}

// plot is a time series chart, ready for its template.
type plot struct {
	Title string
	// Values label the axis from the top, and Times from the left.
	Values, Times []string
	Lines         []plotLine
	// Readout has a line for each instant: its x, a tab, and the text shown when the pointer is there.
	Readout string
}

type plotLine struct{ Name, Last, Path, Area string }

// newPlot draws series from their first point until now. It has no Lines if they have no points.
func newPlot(title string, now time.Time, format func(float64) string, all ...series) plot {
	p, top := plot{Title: title}, 0.0
	var instants []time.Time
	for _, s := range all {
		instants = append(instants, s.times...)
		top = max(top, slices.Max(append([]float64{0}, s.values...)))
	}
	if len(instants) == 0 {
		return p
	}
	slices.SortFunc(instants, time.Time.Compare)
	instants = slices.CompactFunc(instants, time.Time.Equal)
	span, step := max(now.Sub(instants[0]), time.Second), time.Hour
	for i := 1; i < len(instants); i++ {
		step = min(step, instants[i].Sub(instants[i-1]))
	}
	span = (span + time.Minute - 1).Truncate(time.Minute)
	x := func(at time.Time) float64 { return plotWidth * min(1, 1-float64(now.Sub(at))/float64(span)) }
	top = roundUp(top)
	p.Values = []string{format(top), format(top / 2), "0"}
	p.Times = []string{formatAge(span), formatAge(span / 2), "now"}
	readouts := map[int64]string{}
	for _, s := range all {
		line := plotLine{Name: s.name, Last: unknown}
		for from, to := 0, 0; from < len(s.times); from = to { // each run of points without a gap
			var run strings.Builder
			for ; to < len(s.times) && (to == from || s.times[to].Sub(s.times[to-1]) <= step*5/2); to++ {
				fmt.Fprintf(&run, "L%.0f %.1f", x(s.times[to]), plotHeight*(1-s.values[to]/top))
				line.Last = format(s.values[to])
				readouts[s.times[to].UnixMilli()] += "  ·  " + s.name + " " + line.Last
			}
			line.Path += "M" + run.String()[1:] + "h0"
			line.Area += fmt.Sprintf("M%.0f %d%sV%[2]dZ", x(s.times[from]), plotHeight, run.String())
		}
		p.Lines = append(p.Lines, line)
	}
	var readout strings.Builder
	for _, at := range instants {
		fmt.Fprintf(&readout, "%.0f\t%s UTC%s\n", x(at), at.UTC().Format(time.TimeOnly), readouts[at.UnixMilli()])
	}
	p.Readout = readout.String()
	return p
}

// roundUp returns the top of an axis: a round number whose half is round too.
func roundUp(value float64) float64 {
	if value <= 0 {
		return 1
	}
	unit := math.Pow(10, math.Floor(math.Log10(value)))
	for _, factor := range []float64{1, 1.2, 1.6, 2, 3, 4, 5, 6, 8} {
		if value <= factor*unit {
			return factor * unit
		}
	}
	return 10 * unit
}

func formatAge(age time.Duration) string {
	if age < time.Minute {
		return fmt.Sprintf("%g s ago", age.Seconds())
	}
	return fmt.Sprintf("%g min ago", age.Minutes())
}
