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

// doubts returns the warnings that belong beside the answer, because the measurements do not support it.
func (in Inputs) doubts(v map[string]float64) (doubts []string) {
	disk, reached := in["disk_throughput"], in["measured_writes"]
	if disk.LowerBound && binding(v) == "disk throughput" {
		doubts = append(doubts, disk.Finding)
	}
	if reached.Value > 0 && disk.Basis == Assumed {
		if brokers := in.with("disk_throughput", reached.Value).solve()["recommended"]; brokers > v["recommended"] {
			doubts = append(doubts, reached.Finding, fmt.Sprintf("The plan assumes disks of %s. If they are no faster than in that run, it needs %s brokers: measure with ringlog perf device.",
				in.text("disk_throughput"), Count.Format(brokers)))
		}
	}
	if slices.ContainsFunc(Fields, func(f Field) bool { return in[f.Name].NoFsync }) {
		doubts = append(doubts, "A measured run did not wait for fsync. Durable topics may need more brokers.")
	}
	return slices.DeleteFunc(append(doubts, in["write_amplification"].Finding, in["cpu_produce"].Finding), func(doubt string) bool { return doubt == "" })
}

// caveats returns the findings of the measurements, and the assumptions that can make the answer far too low.
func (in Inputs) caveats(v map[string]float64) []string {
	notes := in.doubts(v)
	for _, field := range Fields {
		if finding := in[field.Name].Finding; finding != "" && !slices.Contains(notes, finding) {
			notes = append(notes, finding)
		}
	}
	switch basis := in["write_amplification"].Basis; {
	case basis == Assumed && v["batch"] == 0:
		notes = append(notes, "The plan assumes large batches. Keyed records make small ones, which are written twice: give --producers and --partitions.")
	case basis != Assumed && v["amplification"] > v["write_amplification"]:
		notes = append(notes, fmt.Sprintf("Batches of %s raise the %s write amplification to %s.", Bytes.Format(math.Round(v["batch"])), basis, Number.Format(v["amplification"])))
	}
	if v["disk_iops"] > 0 && v["batch"] > 0 && v["partitions"] == 0 {
		notes = append(notes, "The disk operations assume few partitions per broker: give --partitions.")
	}
	return notes
}
