package sizing

// How far each input can be trusted, and what a plan must say about that.

import (
	"fmt"
	"math"
	"slices"
)

// Basis says how the value of an input is known.
type Basis string

// Defaults and presets are assumed.
const (
	Measured Basis = "measured"
	Given    Basis = "given"
	Assumed  Basis = "assumed"
)

// Origin qualifies the value of an input.
type Origin struct {
	Basis Basis `json:"basis"`
	// LowerBound marks a rate that a resource reached without being shown to be the limit.
	LowerBound bool `json:"lower_bound,omitempty"`
	// Saturated marks a rate that the measured system could not exceed.
	Saturated bool `json:"-"`
	// NoFsync marks a value from runs of which at least one did not wait for fsync.
	NoFsync bool `json:"no_fsync,omitempty"`
	// Finding is what was concluded from the measurement. It becomes one of the plan's warnings.
	Finding string `json:"-"`
}

const (
	unknown = "unknown"
	derived = "derived"
)

// Inputs in which 0 stands for no value, even if it is given.
var (
	derivedIfZero = []string{"partitions", "broker_count", "refill_rate"}
	unknownIfZero = []string{"producers", "batch_bytes", "in_flight_bytes", "disk_size", "disk_iops", "disk_write_bytes",
		"measured_writes", "measured_cores", "disk_spread", "cpu_spread"}
)

// text formats an input for a reader.
func (in Inputs) text(name string) string {
	input := in[name]
	switch {
	case input.LowerBound:
		return "at least " + input.Unit.Format(input.Value)
	case input.Value != 0 || input.Unit == Switch:
	case slices.Contains(derivedIfZero, name):
		return derived
	case input.Basis == Assumed || slices.Contains(unknownIfZero, name):
		return unknown
	}
	return input.Unit.Format(input.Value)
}

// findDoubts returns the warnings that belong beside the answer, because the measurements do not support it.
func (p *Plan) findDoubts() (doubts []string) {
	in := p.Inputs
	disk := in["disk_throughput"]
	if disk.LowerBound && p.limit() == "disk throughput" {
		doubts = append(doubts, disk.Finding)
	}
	if disk.Basis == Assumed && (p.hasReports() || in["measured_writes"].Value > 0) {
		doubts = append(doubts, fmt.Sprintf("The plan assumes disks of %s: add a report of ringlog perf device on the intended disk, or give --disk-throughput.", in.text("disk_throughput")))
		if outcome := p.withSlowDisks(); outcome != "" {
			doubts = append(doubts, in["measured_writes"].Finding, "If the disks are no faster, "+outcome+" at "+in.text("nic")+".")
		}
	}
	if slices.ContainsFunc(Fields, func(f Field) bool { return in[f.Name].NoFsync }) {
		doubts = append(doubts, "A measured run did not wait for fsync. Durable topics may need more brokers.")
	}
	return slices.DeleteFunc(append(doubts, in["cpu_produce"].Finding), func(doubt string) bool { return doubt == "" })
}

// withSlowDisks is the answer for disks that are no faster than a saturated run, if that answer is worse.
func (p *Plan) withSlowDisks() string {
	reached := p.Inputs["measured_writes"]
	if reached.Value == 0 || reached.Basis == Measured && !reached.Saturated {
		return ""
	}
	slow := p.Inputs.with("disk_throughput", reached.Value)
	switch c, brokers := slow.capacity(), slow.solve()["recommended"]; {
	case c != nil && c.Rate < p.Capacity.Rate:
		return "the brokers carry " + recordRate(c.Rate)
	case c == nil && brokers > p.Brokers:
		return "the workload needs " + brokerCount(brokers)
	}
	return ""
}

// caveats returns the findings of the measurements, and the assumptions that can make the answer far too low.
func (in Inputs) caveats(v map[string]float64) []string {
	var notes []string
	if finding := in["disk_throughput"].Finding; finding != "" {
		notes = append(notes, finding)
	}
	switch basis := in["write_amplification"].Basis; {
	case basis == Assumed && v["batch"] == 0 && !goesDirect(v["log_record"]):
		needed := "--producers"
		if v["partitions"] == 0 {
			needed += " and --partitions"
		}
		notes = append(notes, "The plan assumes large batches. Keyed records make small ones, which are written twice: give "+needed+".")
	case basis != Assumed && v["amplification"] > v["write_amplification"]:
		notes = append(notes, fmt.Sprintf("Batches of %s raise the %s write amplification to %s.", Bytes.Format(math.Round(v["batch"])), basis, Number.Format(v["amplification"])))
	}
	if v["disk_iops"] > 0 && v["batch"] > 0 && v["partitions"] == 0 {
		notes = append(notes, "The disk operations assume few partitions per broker: give --partitions.")
	}
	return notes
}
