package sizing

import "fmt"

// extrapolations says where the CPU figures go beyond what ringlog perf scale measured.
func extrapolations(v map[string]float64) (notes []string) {
	measured, atPeak := v["measured_cores"], v["busy_cores"]/v["brokers"]
	atSaturation := atPeak * v["max_rate"] / v["peak_rate"]
	beyond := func(what string, cores float64) {
		notes = append(notes, fmt.Sprintf("%s extrapolates to %s busy cores per broker; perf scale measured up to %s.", what, Number.Format(cores), Number.Format(measured)))
	}
	switch {
	case measured == 0 && atSaturation > 1:
		return []string{"This plan extrapolates: it assumes that throughput grows with the cores. Measure the serial cost with ringlog perf scale."}
	case measured == 0:
		return nil
	case atPeak > measured:
		beyond("This plan", atPeak)
	case atSaturation > measured:
		beyond("The rate at saturation", atSaturation)
	}
	if v["replicas"] > v["measured_replicas"] || v["groups"] > v["measured_groups"] {
		notes = append(notes, fmt.Sprintf("The serial cost extrapolates from perf scale --replication-factor %g --groups %g; measure with --replication-factor %g --groups %g.",
			v["measured_replicas"], v["measured_groups"], v["replicas"], ceil(v["groups"])))
	}
	return notes
}
