package lab

import (
	"math"
	"math/rand/v2"
	"testing"
)

func runsOf(rates ...float64) (runs Runs) {
	for _, rate := range rates {
		runs = append(runs, Result{Workload: defaultWorkload("w"), Sample: Sample{Produce: Flow{MBPerSecond: rate}}})
	}
	return runs
}

func TestVerdicts(t *testing.T) {
	oneFailed := runsOf(200, 201, 202)
	oneFailed[0].Error = "failed"
	for want, candidate := range map[Verdict]Runs{Better: runsOf(120, 122, 125), Worse: runsOf(0, 0, 0), Noise: runsOf(80, 130, 160), TooFewRuns: oneFailed} {
		if got := Compare(runsOf(98, 100, 103), candidate).Differences; len(got) != 1 || got[0].Verdict != want {
			t.Errorf("want %s, got %+v", want, got)
		}
	}
	latency := Difference{Baseline: []float64{2, 2, 2}, Candidate: []float64{1, 1, 1}}
	if latency.judge(lower); latency.Verdict != Better {
		t.Errorf("halved latency: %+v", latency)
	}
}

func TestFalsePositiveRate(t *testing.T) {
	random, positives := rand.New(rand.NewPCG(1, 1)), 0
	draw := func() float64 { return math.Exp(0.2 * random.NormFloat64()) }
	for range 10_000 {
		d := Difference{Baseline: []float64{draw(), draw(), draw()}, Candidate: []float64{draw(), draw(), draw(), draw()}}
		if d.judge(higher); d.Verdict != Noise {
			positives++
		}
	}
	if positives < 300 || positives > 550 {
		t.Errorf("%d of 10,000 comparisons of equal systems found a difference", positives)
	}
}
