package sizing

import (
	"math"
	"slices"
)

const (
	spreadMax = 0.9
	// diskBoundShare of the fastest run separates a disk's variation from runs that something else limited.
	diskBoundShare = 2.0 / 3
)

// spreadOf returns two standard deviations of relative errors, of which fitted were used up by estimates.
func spreadOf(errors []float64, fitted int) float64 {
	if len(errors) <= fitted {
		return 0
	}
	var squares float64
	for _, e := range errors {
		squares += e * e
	}
	return min(spreadMax, 2*math.Sqrt(squares/float64(len(errors)-fitted)))
}

// diskSpeed returns the mean and the spread of the write rates of unthrottled runs.
func diskSpeed(rates []float64) (mean, spread float64) {
	fastest := slices.Max(rates)
	rates = slices.DeleteFunc(slices.Clone(rates), func(rate float64) bool { return rate < diskBoundShare*fastest })
	for _, rate := range rates {
		mean += rate / float64(len(rates))
	}
	var errors []float64
	for _, rate := range rates {
		errors = append(errors, rate/mean-1)
	}
	return mean, spreadOf(errors, 1)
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

// Range holds the results at both ends of disk_spread and cpu_spread.
type Range struct {
	BrokersLow  float64 `json:"brokers_low"`
	BrokersHigh float64 `json:"brokers_high"`
	// RateLow and RateHigh are the records per second that saturate the planned brokers.
	RateLow  float64 `json:"max_rate_low"`
	RateHigh float64 `json:"max_rate_high"`
}

func (in Inputs) outcomes() *Range {
	disk, cpu := in["disk_spread"].Value, in["cpu_spread"].Value
	if disk == 0 && cpu == 0 {
		return nil
	}
	fleet := in.with("broker_count", in.solve()["brokers"])
	at := func(sign float64) map[string]float64 {
		varied := fleet.with("disk_throughput", in["disk_throughput"].Value*(1+sign*disk))
		for _, name := range []string{"cpu_produce", "cpu_replicate", "cpu_consume"} {
			varied = varied.with(name, in[name].Value*(1-sign*cpu))
		}
		return varied.solve()
	}
	fast, slow := at(1), at(-1)
	return &Range{fast["recommended"], slow["recommended"], slow["max_rate"], fast["max_rate"]}
}
