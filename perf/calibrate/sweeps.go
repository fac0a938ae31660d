package calibrate

import (
	"cmp"
	"fmt"
	"slices"

	"ringlog/admin/sizing"
	"ringlog/perf"
	"ringlog/perf/lab"
	"ringlog/perf/scale"
)

// sweeps holds the largest values in the reports of ringlog perf scale.
type sweeps struct{ serial, cores, replicas, groups float64 }

func (c *calibration) readSweep(path string, text []byte) error {
	var report scale.Report
	if err := lab.DecodeReport(path, text, &report); err != nil {
		return err
	}
	extended := c.sweeps
	fastest, err := extended.add(report)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	var conditions perf.Conditions
	for _, run := range judgedRuns(fastest) {
		conditions = append(conditions, run.Conditions...)
		c.add(path, run)
	}
	for _, run := range report.Points[len(report.Points)-1].Runs() { // where the serial cost is measured
		conditions = append(conditions, run.Conditions...)
	}
	c.addConditions(path, conditions)
	if !c.discardInvalid(path, conditions, perf.ResourceCPU, figure{name: "serial cost"}) {
		c.sweeps = extended
	}
	if len(report.Points) > 1 {
		c.discard(path, fmt.Sprintf("the plan uses the fastest, %d", fastest.Shards), figure{name: "the other shard counts"})
	}
	return nil
}

// add reads a report and returns its fastest shard count.
func (s *sweeps) add(report scale.Report) (fastest scale.Point, _ error) {
	switch {
	case report.Error != "":
		return fastest, fmt.Errorf("the sweep is incomplete: %s", report.Error)
	case report.Serial == nil || len(report.Points) == 0:
		return fastest, fmt.Errorf("the sweep has no serial cost: %s", report.NoSerialReason)
	}
	fastest = slices.MaxFunc(report.Points, func(a, b scale.Point) int { return cmp.Compare(a.MBPerSecond, b.MBPerSecond) })
	var cores []float64
	for _, run := range fastest.Runs() {
		s.replicas, s.groups = max(s.replicas, float64(run.Workload.Replicas)), max(s.groups, float64(run.Workload.Groups))
		cores = append(cores, run.BrokerTotal().CPUSeconds/run.Seconds/float64(run.Workload.Replicas))
	}
	s.serial, s.cores = max(s.serial, report.Serial.SecondsPerGB), max(s.cores, lab.Median(cores))
	return fastest, nil
}

// judgedRuns gives a point's runs the limit that the sweep found, which has compared all shard counts.
func judgedRuns(point scale.Point) lab.Runs {
	runs := point.Runs()
	for i, run := range runs {
		switch {
		case !point.Limit.IsDisk():
			runs[i].Verdict = &lab.RunVerdict{Limit: limitOfSweep}
		case limitOf(run) != lab.LimitDiskOperations:
			runs[i].Verdict = &lab.RunVerdict{Limit: lab.LimitDiskBytes}
		}
	}
	return runs
}

func (s *sweeps) inputs() []sizing.Assignment {
	if *s == (sweeps{}) {
		return nil
	}
	return sizing.Assign("measured", map[string]float64{"cpu_serial": s.serial, "measured_cores": s.cores, "measured_replicas": s.replicas, "measured_groups": s.groups})
}
