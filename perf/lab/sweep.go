package lab

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"ringlog/internal/base/chart"
	"ringlog/perf"
)

// curveShares are parts of the highest rate that a sweep also measures, for its plot.
var curveShares = [...]float64{0.75, 0.5, 0.25}

// SweepStepsMax bounds the runs of FindMaxRate.
const SweepStepsMax = searchStepsMax + len(curveShares)

// MaxRate is the answer of one search for the highest sustained rate.
type MaxRate struct {
	Workload string `json:"workload"`
	// Best is null if no step passed.
	Best *SweepStep `json:"best"`
	// Next is the lowest step above Best, if there is one. It failed.
	Next *SweepStep `json:"next,omitempty"`
	// MissedBelow is the lowest step below Best that missed its rate or the p99 bound. If there is one, Best is not reliable.
	MissedBelow *SweepStep `json:"missed_below,omitempty"`
	// Limit, Evidence and Advice are from the lowest step above Best that ran into a known limit.
	Limit        Limit    `json:"limit"`
	Evidence     []string `json:"evidence,omitempty"`
	Advice       string   `json:"advice,omitempty"`
	MaxP99Micros int64    `json:"max_p99_us,omitempty"`
	// Conditions are those of Best, and those that invalidate any step.
	Conditions perf.Conditions `json:"conditions,omitempty"`
	// Steps are sorted by offered rate, with the unpaced one last.
	Steps []SweepStep `json:"steps"`
	// Error is set if a failed run ended the sweep.
	Error string `json:"error,omitempty"`
}

// SweepStep summarises one run of a sweep. Its latencies are the producers'.
type SweepStep struct {
	Offered          float64 `json:"offered_records_per_s"`
	RecordsPerSecond float64 `json:"records_per_s"`
	MBPerSecond      float64 `json:"mb_per_s"`
	P50Micros        int64   `json:"p50_us,omitempty"`
	P99Micros        int64   `json:"p99_us,omitempty"`
	Outcome          Outcome `json:"outcome"`
}

// The outcome and the limit of a step that sustained its rate, but not within the latency bound.
const (
	OverP99Bound  Outcome = "over-p99-bound"
	LimitP99Bound Limit   = "p99-bound"
)

// FindMaxRate searches for the highest rate of w with a produce p99 of at most maxP99, where 0 is
// no bound, and returns it with all runs. To find none is an answer, not an error.
func FindMaxRate(w Workload, maxP99 time.Duration, run func(step int, w Workload) (Result, error)) (answer MaxRate, runs Runs, _ error) {
	answer = MaxRate{Workload: w.Name, MaxP99Micros: maxP99.Microseconds(), Limit: LimitUnknown}
	measure := func(rate float64) (Result, error) {
		w.Rate, w.Rates = rate, nil
		result, err := run(len(runs)+1, w)
		runs = append(runs, result)
		return result, err
	}
	best, err := Saturate(measure, answer.withinBound)
	if errors.Is(err, errNoSustainedRate) {
		err = nil
	}
	for _, share := range curveShares {
		rate := math.Floor(share * best.Workload.Rate)
		covered := slices.ContainsFunc(runs, func(r Result) bool { return math.Abs(r.Workload.Rate-rate) <= best.Workload.Rate/8 })
		if err == nil && !covered {
			_, err = measure(rate)
		}
	}
	if err != nil {
		answer.Error = err.Error()
	}
	answer.conclude(runs.succeeded(), best.Workload.Rate)
	answer.Conditions = runs.SearchConditions(best)
	return answer, runs, err
}

func (m MaxRate) withinBound(r Result) bool {
	return m.MaxP99Micros == 0 || r.p99Within(m.MaxP99Micros)
}

func (m *MaxRate) conclude(runs Runs, bestRate float64) {
	load := func(r Result) float64 { return cmp.Or(r.Workload.Rate, math.Inf(1)) }
	slices.SortFunc(runs, func(a, b Result) int { return cmp.Compare(load(a), load(b)) })
	for _, r := range runs {
		step := m.step(r)
		m.Steps = append(m.Steps, step)
		if load(r) == bestRate {
			m.Best = &step
		}
		if load(r) < bestRate && step.Outcome != Sustained {
			m.MissedBelow = cmp.Or(m.MissedBelow, &step)
		}
		if step.Offered > bestRate && m.Next == nil {
			m.Next = &step
		}
		switch v := r.Verdict; {
		case m.Next == nil || m.Limit != LimitUnknown:
		case step.Outcome == OverP99Bound:
			m.Limit, m.Evidence, m.Advice = LimitP99Bound, nil, ""
		case v == nil || v.Limit == LimitOfferedRate:
		case v.Limit != LimitUnknown || m.Evidence == nil:
			m.Limit, m.Evidence, m.Advice = v.Limit, v.Evidence, v.Next
		}
	}
}

func (m MaxRate) step(r Result) SweepStep {
	step := SweepStep{Offered: r.Workload.Rate, RecordsPerSecond: r.CarriedRate(), Outcome: Sustained}
	if step.RecordsPerSecond > 0 {
		step.MBPerSecond = r.Produce.MBPerSecond * step.RecordsPerSecond / r.Produce.RecordsPerSecond
	}
	if l := r.Produce.Latency; l != nil {
		step.P50Micros, step.P99Micros = l.P50, l.P99
	}
	switch {
	case step.Offered == 0:
		step.Outcome = Unpaced
	case !r.KeptUp():
		step.Outcome = NotSustained
	case !m.withinBound(r):
		step.Outcome = OverP99Bound
	}
	return step
}

func microsAsMillis(micros int64) string {
	if micros == 0 {
		return "-"
	}
	return chart.Number(float64(micros) / 1000)
}

func (s SweepStep) figures() string {
	text := fmt.Sprintf("%s records/s (%s MB/s)", chart.Number(s.RecordsPerSecond), chart.Number(s.MBPerSecond))
	if s.P99Micros > 0 {
		text += ", p99 " + microsAsMillis(s.P99Micros) + " ms"
	}
	return text
}

func (m MaxRate) table() chart.Table {
	table := chart.Table{Header: []string{m.Workload + ": offered/s", "records/s", "MB/s", "p50 ms", "p99 ms", "outcome"}}
	for _, s := range m.Steps {
		offered := "-"
		if s.Offered > 0 {
			offered = chart.Number(s.Offered)
		}
		table.Rows = append(table.Rows, []string{offered, chart.Number(s.RecordsPerSecond), chart.Number(s.MBPerSecond),
			microsAsMillis(s.P50Micros), microsAsMillis(s.P99Micros), string(s.Outcome)})
	}
	return table
}

func (m MaxRate) plot() chart.Chart {
	median, tail, bound := chart.Series{Name: "p50"}, chart.Series{Name: "p99"}, chart.Series{Name: "p99 bound", Dashed: true}
	for _, s := range m.Steps {
		if s.Offered > 0 { // an unpaced run's latency reflects its depth
			point := func(micros int64) chart.Point { return chart.Point{X: s.RecordsPerSecond, Y: float64(micros) / 1000} }
			median.Points = append(median.Points, point(s.P50Micros))
			tail.Points = append(tail.Points, point(s.P99Micros))
			bound.Points = append(bound.Points, point(m.MaxP99Micros))
		}
	}
	c := chart.Chart{Title: m.Workload + ": produce latency against throughput", XLabel: "carried records/s", YLabel: "ms", LogY: true, Series: []chart.Series{median, tail}}
	if m.MaxP99Micros > 0 {
		c.Series = append(c.Series, bound)
	}
	return c
}

// callout states the answer. runs are those of its report.
func (m MaxRate) callout(runs Runs) chart.Callout {
	if c, ended := m.endedCallout(runs); ended {
		return c
	}
	c := chart.Callout{Title: "NO RATE SUSTAINED", Tone: chart.Bad}
	if m.Best != nil {
		c = chart.Callout{Title: "HIGHEST SUSTAINED RATE", Tone: chart.Good}
	}
	if m.MaxP99Micros > 0 {
		c.Title += " with p99 up to " + microsAsMillis(m.MaxP99Micros) + " ms"
	}
	if m.Best != nil {
		c.Title += ": " + m.Best.figures()
	}
	if m.Best != nil && m.MissedBelow != nil {
		c = chart.Callout{Title: "UNSTABLE: " + m.describeInstability(), Tone: chart.Bad}
		c.Add("note", "Capacity or latency changed during the sweep. Look for burst credits, stalls or other load, and raise --duration.")
	}
	if m.Error != "" {
		c = chart.Callout{Title: "SEARCH FAILED: " + m.Error, Tone: chart.Bad}
	}
	if own := runs.Filter(func(r Result) bool { return r.Workload.Name == m.Workload }); len(own) > 0 {
		c.Add("run", fmt.Sprintf("%s on %s, %d steps of %v", m.Workload, own[0].Label, len(m.Steps), own[0].Workload.Duration), own.Terms())
	}
	if m.Next == nil {
		c.Add("limit", "not reached")
		return c
	}
	c.Add("missed", fmt.Sprintf("%s offered gave %s", chart.Number(m.Next.Offered), m.Next.figures()))
	c.Add("limit", m.Limit.Phrase())
	c.Add("evidence", m.Evidence...)
	if m.Advice != "" {
		c.Add("next", m.Advice)
	}
	return c
}

func (m MaxRate) describeInstability() string {
	if below := m.MissedBelow; below.Outcome == OverP99Bound {
		return fmt.Sprintf("%s records/s passed, but %s had a p99 of %s ms (bound %s ms)", chart.Number(m.Best.Offered), chart.Number(below.Offered),
			microsAsMillis(below.P99Micros), microsAsMillis(m.MaxP99Micros))
	}
	return fmt.Sprintf("%s records/s passed, but a later run missed %s", chart.Number(m.Best.Offered), chart.Number(m.MissedBelow.Offered))
}

// Conclusions opens a report: the answers of its sweeps, or else the verdicts of its runs.
func (r Report) Conclusions() chart.Section {
	section := chart.Section{Title: "Verdict"}
	if len(r.MaxRates) == 0 {
		section.Callouts = r.Runs.verdicts()
	}
	for _, m := range r.MaxRates {
		section.Callouts = append(section.Callouts, qualified(m.callout(r.Runs), m.Conditions))
		section.Tables = append(section.Tables, m.table())
		section.Charts = append(section.Charts, nonEmpty(m.plot())...)
	}
	return section
}

// Featured returns the runs to show in detail: of sweeps, only those at the highest sustained rate.
func (r Report) Featured() Runs {
	return r.Runs.forDisplay().Filter(func(run Result) bool {
		return len(r.MaxRates) == 0 || slices.ContainsFunc(r.MaxRates, func(m MaxRate) bool {
			return m.Workload == run.Workload.Name && m.Best != nil && m.Best.Offered == run.Workload.Rate
		})
	})
}

// requireMaxRates replaces RequireSustained for sweeps, which miss some rates on purpose.
func (r Report) requireMaxRates() error {
	for _, m := range r.MaxRates {
		if m.Best == nil {
			return fmt.Errorf("%q: %w", m.Workload, errNoSustainedRate)
		}
		if m.MissedBelow != nil {
			return fmt.Errorf("%q: %w: %s", m.Workload, errOverloaded, m.describeInstability())
		}
	}
	return nil
}
