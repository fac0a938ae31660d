package lab

import (
	"errors"
	"fmt"
	"time"
)

// errObjectiveMissed means that a run at a fixed rate did not stay within its latency bound.
var errObjectiveMissed = errors.New("the offered rate was not sustained within --max-p99")

// Objective is a bound on the produce p99 of a run at a fixed rate.
type Objective struct {
	MaxP99Micros int64 `json:"max_p99_us"`
	// Met also requires that the run was sustained.
	Met bool `json:"met"`
}

// SetObjective checks each run against a bound, unless that is 0.
func (runs Runs) SetObjective(maxP99 time.Duration) {
	for i := range runs {
		runs[i].setObjective(maxP99.Microseconds())
	}
}

func (r *Result) setObjective(micros int64) {
	if micros > 0 {
		r.Objective = Objective{micros, r.KeptUp() && r.p99Within(micros)}
	}
}

func (r Result) p99Within(micros int64) bool {
	return r.Produce.Latency != nil && r.Produce.Latency.P99 <= micros
}

func (r Result) missedObjective() bool { return r.Objective.MaxP99Micros > 0 && !r.Objective.Met }

// RequireObjective fails if a run missed its objective. A run that failed has an error of its own.
func (runs Runs) RequireObjective() error {
	if missed := runs.succeeded().Filter(Result.missedObjective); len(missed) > 0 {
		return fmt.Errorf("%w in %d of %d run(s)", errObjectiveMissed, len(missed), len(runs))
	}
	return nil
}
