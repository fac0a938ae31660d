package lab

import (
	"fmt"
	"math"
	"reflect"
	"slices"

	"ringlog/internal/base/chart"
	"ringlog/perf"
)

// Verdict says how a candidate differs from its baseline.
type Verdict string

// The verdicts.
const (
	Better     Verdict = "better"
	Worse      Verdict = "worse"
	Noise      Verdict = "within noise"
	TooFewRuns Verdict = "needs 3 runs each"
)

// Comparison is the result of Compare.
type Comparison struct {
	Differences []Difference `json:"differences"`
	Notes       []string     `json:"notes,omitempty"`
	// Conditions has an entry for each workload that had any.
	Conditions []ComparedConditions `json:"conditions,omitempty"`
}

// ComparedConditions are the conditions of one workload on both sides.
type ComparedConditions struct {
	Workload  string          `json:"workload"`
	Baseline  perf.Conditions `json:"baseline,omitempty"`
	Candidate perf.Conditions `json:"candidate,omitempty"`
}

// Callouts states the conditions, and warns if one that invalidates figures applied to one side only.
func (c Comparison) Callouts() (callouts []chart.Callout) {
	for _, both := range c.Conditions {
		oneSided := func(c perf.Condition) bool {
			return len(c.Invalidates) > 0 && HasKind(both.Baseline, c.Kind) != HasKind(both.Candidate, c.Kind)
		}
		callout := chart.Callout{Title: "CONDITIONS: " + both.Workload}
		if slices.ContainsFunc(slices.Concat(both.Baseline, both.Candidate), oneSided) {
			callout = chart.Callout{Title: "UNEQUAL " + callout.Title, Tone: chart.Bad}
		}
		callout.Add("baseline", Messages(both.Baseline)...)
		callout.Add("candidate", Messages(both.Candidate)...)
		callouts = append(callouts, callout)
	}
	return callouts
}

// Difference compares one metric of one workload.
type Difference struct {
	Workload  string    `json:"workload"`
	Metric    string    `json:"metric"`
	Baseline  []float64 `json:"baseline"`
	Candidate []float64 `json:"candidate"`
	// Ratio is of the geometric means, candidate over baseline. Low and High bound its 95 % confidence interval.
	Ratio   float64 `json:"ratio"`
	Low     float64 `json:"low,omitempty"`
	High    float64 `json:"high,omitempty"`
	Verdict Verdict `json:"verdict"`
	// Behind is set if the candidate's mean is worse, significantly or not.
	Behind bool `json:"-"`
}

// Compare tests the workloads that both sides ran. Each run is one observation:
// the seconds within a run are correlated and would understate the noise.
func Compare(baseline, candidate Runs) (c Comparison) {
	for _, both := range append(baseline.succeeded(), candidate.succeeded()...).ByWorkload() {
		title := both[0].Workload.Title()
		same := func(r Result) bool { return r.Error == "" && r.Workload.Title() == title }
		before, after := baseline.Filter(same), candidate.Filter(same)
		if len(before) == 0 || len(after) == 0 {
			c.Notes = append(c.Notes, title+": measured on one side only")
			continue
		}
		c.Notes = append(c.Notes, changedKeys(before[0].Workload, after[0].Workload)...)
		if a, b := before.Conditions(), after.Conditions(); len(a)+len(b) > 0 {
			c.Conditions = append(c.Conditions, ComparedConditions{title, a, b})
		}
		for _, condition := range allConditions {
			if a, b := before.distinct(condition), after.distinct(condition); a != b && a != "-" && b != "-" {
				c.Notes = append(c.Notes, fmt.Sprintf("%s: %s differs (%s, %s)", title, condition.name, a, b))
			}
		}
		for _, m := range allMetrics {
			d := Difference{Workload: title, Metric: m.name, Baseline: before.values(m), Candidate: after.values(m)}
			if m.better != neutral && len(d.Baseline) > 0 && len(d.Candidate) > 0 {
				d.judge(m.better)
				c.Differences = append(c.Differences, d)
			}
		}
	}
	return c
}

func changedKeys(before, after Workload) (notes []string) {
	before.Topics, after.Topics, before.Caveats, after.Caveats = before.topicCount(), after.topicCount(), nil, nil
	for field, value := range reflect.ValueOf(before).Fields() {
		if a, b := fmt.Sprint(value), fmt.Sprint(reflect.ValueOf(after).FieldByIndex(field.Index)); a != b {
			notes = append(notes, fmt.Sprintf("%s: %s differs (%s, %s)", before.Title(), field.Tag.Get("toml"), a, b))
		}
	}
	return notes
}

// judge applies Welch's t-test to the logarithms. Differences under 1 % count as noise.
func (d *Difference) judge(better direction) {
	const resolution = 0.01
	meanA, errorA, freedomA := logMoments(d.Baseline)
	meanB, errorB, freedomB := logMoments(d.Candidate)
	shift := meanB - meanA
	d.Ratio, d.Behind, d.Verdict = math.Exp(shift), shift*float64(better) < -resolution, TooFewRuns
	if min(freedomA, freedomB) < 2 {
		return
	}
	margin := 0.0
	if sum := errorA + errorB; sum > 0 {
		margin = criticalT(sum*sum/(errorA*errorA/freedomA+errorB*errorB/freedomB)) * math.Sqrt(sum)
	}
	d.Low, d.High = math.Exp(shift-margin), math.Exp(shift+margin)
	switch {
	case math.Abs(shift) <= max(margin, resolution):
		d.Verdict = Noise
	case d.Behind:
		d.Verdict = Worse
	default:
		d.Verdict = Better
	}
}

// logMoments returns the mean of the logarithms, its squared standard error and the degrees of freedom.
func logMoments(values []float64) (mean, squaredError, freedom float64) {
	log := func(v float64) float64 { return math.Log(max(v, 1e-9)) }
	n := float64(len(values))
	for _, v := range values {
		mean += log(v) / n
	}
	for _, v := range values {
		squaredError += (log(v) - mean) * (log(v) - mean) / (n - 1) / n
	}
	return mean, squaredError, n - 1
}

// criticalT is the 97.5th percentile of Student's t by the Cornish-Fisher expansion,
// within 1 % from two degrees of freedom.
func criticalT(freedom float64) float64 {
	return 1.96 + (2.3723+(2.8225+(2.5558+1.5895/freedom)/freedom)/freedom)/freedom
}

// Table tabulates the differences under the given column names.
func (c Comparison) Table(baseline, candidate string) chart.Table {
	table := chart.Table{Header: []string{"workload", "metric", baseline, candidate, "ratio (95 % interval)", "verdict"}}
	for _, d := range c.Differences {
		ratio := chart.Number(d.Ratio)
		if d.Verdict != TooFewRuns {
			ratio += fmt.Sprintf(" (%s to %s)", chart.Number(d.Low), chart.Number(d.High))
		}
		table.Rows = append(table.Rows, []string{d.Workload, d.Metric, spread(d.Baseline), spread(d.Candidate), ratio, string(d.Verdict)})
	}
	return table
}
