package sizing

// What a given number of brokers can carry. Batches grow with the rate and larger batches are cheaper to write, so the
// rate is found by bisection and not by scaling. The search starts at the workload's rate, so that it agrees with Enough.

import (
	"fmt"
	"math"
)

// Capacity is the answer for a given number of brokers.
type Capacity struct {
	Brokers float64 `json:"brokers"`
	// Rate is the highest average rate that leaves the planned margins.
	Rate    float64 `json:"records_per_s"`
	Binding string  `json:"binding_resource"`
	// Enough compares Rate with the input rate.
	Enough bool `json:"enough"`
}

// capacity is nil unless the number of brokers is given.
func (in Inputs) capacity() *Capacity {
	const doublingsMax, bisections = 256, 44
	brokers, rate := in["broker_count"].Value, in["rate"].Value
	if brokers == 0 {
		return nil
	}
	if brokers < in["replicas"].Value { // only in a sensitivity
		return &Capacity{Brokers: brokers, Binding: "replication factor"}
	}
	fits := func(rate float64) bool {
		_, needed := scarcest(in.with("rate", rate).solve())
		return ceil(needed) <= brokers
	}
	enough, step := fits(rate), 0.5
	if enough {
		step = 2
	}
	for i := 0; i < doublingsMax && fits(rate*step) == enough; i++ {
		rate *= step
	}
	low, high := min(rate, rate*step), max(rate, rate*step)
	for range bisections {
		if middle := (low + high) / 2; fits(middle) {
			low = middle
		} else {
			high = middle
		}
	}
	if low >= 100 { // a printed rate that was rounded up would not fit
		low = math.Floor(low)
	}
	resource, _ := scarcest(in.with("rate", high).solve())
	return &Capacity{brokers, low, resource, enough}
}

// asksOnlyCapacity reports a number of brokers without a rate. The default rate then says nothing about the user's load.
func (in Inputs) asksOnlyCapacity() bool {
	return in["broker_count"].Value > 0 && in["rate"].Source == defaultSource
}

// verdict compares a capacity with the workload's rate.
func (p *Plan) verdict() string {
	rate := recordRate(p.values["rate"])
	if p.Capacity.Enough {
		return "enough for " + rate
	}
	needed := brokerCount(p.Inputs.with("broker_count", 0).solve()["recommended"])
	return fmt.Sprintf("not enough for %s, which need %s", rate, needed)
}

// CapacityDetails are the lines that follow the rate of a plan with a Capacity.
func (p *Plan) CapacityDetails() (lines []string) {
	if !p.Inputs.asksOnlyCapacity() {
		lines = append(lines, p.verdict())
	}
	saturated := p.Inputs.with("utilization", 1).with("headroom", 0).with("peak", 1).with("disk_size", 0).capacity()
	return append(lines, fmt.Sprintf("without margins, %s saturates at %s", saturated.Binding, recordRate(saturated.Rate)))
}

// TableScope says what the figures of a plan with a Capacity refer to.
func (p *Plan) TableScope() string {
	return fmt.Sprintf("The tables show %s at the %s rate of %s.", brokerCount(p.Capacity.Brokers), p.Inputs["rate"].Basis, recordRate(p.values["rate"]))
}

func recordRate(rate float64) string { return Number.Format(rate) + " records/s" }

func brokerCount(count float64) string {
	if count == 1 {
		return "1 broker"
	}
	return Count.Format(count) + " brokers"
}
