package calibrate

import (
	"math"
	"slices"

	"ringlog/admin/sizing"
)

// diskBoundShare of the fastest run separates a disk's variation from runs that something else limited.
const diskBoundShare = 0.5

// spreadOf returns two standard deviations of relative errors, of which fitted were used up by estimates.
func spreadOf(errors []float64, fitted int) float64 {
	if len(errors) <= fitted {
		return 0
	}
	var squares float64
	for _, e := range errors {
		squares += e * e
	}
	return min(sizing.SpreadMax, 2*math.Sqrt(squares/float64(len(errors)-fitted)))
}

// diskRun has the bytes per second of a saturated run.
type diskRun struct{ written, consumed float64 }

// fitDisk explains the runs as written = speed - interference * consumed. Consumers slow writes even when they read
// from memory, because both need the shard's thread.
func fitDisk(runs []diskRun) (speed, interference, spread float64) {
	var meanWritten, meanConsumed, covariance, variance float64
	for _, run := range runs {
		meanWritten += run.written / float64(len(runs))
		meanConsumed += run.consumed / float64(len(runs))
	}
	for _, run := range runs {
		covariance += (run.consumed - meanConsumed) * (run.written - meanWritten)
		variance += (run.consumed - meanConsumed) * (run.consumed - meanConsumed)
	}
	fitted := 1
	if covariance < 0 && slices.ContainsFunc(runs, func(run diskRun) bool { return run.consumed == 0 }) {
		interference, fitted = min(1, -covariance/variance), 2
	}
	speed = meanWritten + interference*meanConsumed
	var errors []float64
	for _, run := range runs {
		errors = append(errors, (run.written+interference*run.consumed)/speed-1)
	}
	return speed, interference, spreadOf(errors, fitted)
}

// costSpread returns how far the runs deviate from the costs that fit derived from them.
func costSpread(runs []flows, cost flows) float64 {
	var errors []float64
	for _, run := range runs {
		errors = append(errors, 1-run[0]*cost[0]-run[1]*cost[1]-run[2]*cost[2])
	}
	fitted := 0
	for i := range cost {
		if slices.ContainsFunc(runs, func(run flows) bool { return run[i] > 0 }) {
			fitted++
		}
	}
	return spreadOf(errors, fitted)
}
