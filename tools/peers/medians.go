package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ringlog/internal/bench/chart"
	"ringlog/internal/bench/lab"
)

// medians compares a metric as the page's tables show it. The geometric means of lab.Compare
// would let one stalled run of a peer hide that its other runs were ahead.
type medians lab.Difference

func (m medians) ratio() float64 { return lab.Median(m.Candidate) / lab.Median(m.Baseline) }

// behind reports whether the candidate is worse by more than 1 %.
func (m medians) behind() bool {
	if strings.Contains(m.Metric, "MB") { // rates; the other compared metrics are times
		return m.ratio() < 0.99
	}
	return m.ratio() > 1.01
}

func (m medians) String() string {
	overlap := ""
	if slices.Min(m.Candidate) <= slices.Max(m.Baseline) && slices.Min(m.Baseline) <= slices.Max(m.Candidate) {
		overlap = ", ranges overlap"
	}
	return fmt.Sprintf("%s x %s (%s against %s%s)", m.Metric, chart.Number(m.ratio()),
		chart.Number(lab.Median(m.Candidate)), chart.Number(lab.Median(m.Baseline)), overlap)
}

// medianRuns returns each system's run with the median produce p99.
func medianRuns(runs lab.Runs) (middle lab.Runs) {
	for _, system := range runs.Filter(func(r lab.Result) bool { return r.Error == "" && r.Produce.Latency != nil }).ByLabel() {
		slices.SortFunc(system, func(a, b lab.Result) int { return cmp.Compare(a.Produce.Latency.P99, b.Produce.Latency.P99) })
		middle = append(middle, system[len(system)/2])
	}
	return middle
}
