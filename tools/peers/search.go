package main

import (
	"errors"
	"fmt"
	"log"
	"time"

	"ringlog/internal/bench/lab"
)

// searchP99 is the latency bound of a rateSearch.
const searchP99 = 10 * time.Millisecond

// coarseSearch usually ends after seven runs, with a rate that is at most 12 % below the lowest that failed.
var coarseSearch = lab.Search{StepsMax: 10, Precision: 1.12, FirstStride: 1.5}

// highestRate returns the run with the highest sustained rate whose p99 is within maxP99, or an empty one if there is none.
// The result has no offered rate, so that the tables put all rounds of a system in one line.
func highestRate(w lab.Workload, maxP99 time.Duration, label string, run func(lab.Workload) (lab.Result, error)) (lab.Result, error) {
	best, err := coarseSearch.Saturate(func(rate float64) (lab.Result, error) {
		step := w
		step.Rate = rate
		result, err := run(step)
		log.Printf("  %s, %s: %v", step.Title(), label, result.Produce)
		return result, err
	}, func(r lab.Result) bool {
		return r.Produce.Latency != nil && r.Produce.Latency.P99 <= maxP99.Microseconds()
	})
	if errors.Is(err, lab.ErrNoSustainedRate) {
		best.Notes, err = []string{fmt.Sprintf("a search found no rate with a p99 of at most %v, which counts as 0", maxP99)}, nil
	}
	best.Label, best.Workload = label, w
	return best, err
}
