// Package calibrate derives inputs of the capacity planner from benchmark results. It is separate from package sizing,
// which the broker links, because it imports the load generators.
//
// This package is implementation, and can change in any release.
package calibrate

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ringlog/admin/sizing"
	"ringlog/perf/lab"
)

// calibration collects the evidence of runs.
type calibration struct {
	*ledger
	disk   diskEvidence
	cpu    cpuEvidence
	sweeps sweeps
	// produced sums the usable runs, and encoded those of them that know their batch sizes.
	produced, encoded totals
	codecs            []string
	noFsync           bool
	// unusable describes the last run that gave no figure.
	unusable string
}

type totals struct{ records, payload, batches float64 }

func (t *totals) add(more lab.Totals) {
	*t = totals{t.records + float64(more.Records), t.payload + float64(more.Bytes), t.batches + float64(more.BatchBytes)}
}

func newCalibration() *calibration {
	l := new(ledger)
	return &calibration{ledger: l, disk: diskEvidence{ledger: l, others: map[lab.Limit]float64{}}, cpu: cpuEvidence{ledger: l}}
}

// FromRuns calibrates a prediction for the very setup that the runs had. Unlike in FromReports, their conditions
// still hold and invalidate nothing, and a rate that they could not exceed for an unknown reason counts as the disk's.
func FromRuns(runs lab.Runs) ([]sizing.Assignment, error) {
	c := newCalibration()
	c.disk.sameSetup = true
	for _, run := range runs {
		run.Conditions = nil
		c.add("the calibration", run)
	}
	return c.inputs()
}

// usable records a run's conditions, and discards a run that measured no writes.
func (c *calibration) usable(name string, run lab.Result) bool {
	c.addConditions(name, run.Conditions)
	reason := "the run produced no records"
	if run.Error != "" {
		reason = "the run did not finish: " + strings.TrimSuffix(run.Error, ".")
	} else if run.Worker.Count > 1 {
		reason = "the run is one worker's share; give the report of ringlog perf merge"
	} else if run.Produce.BatchBytes > 0 && run.Seconds > 0 {
		return true
	} else if run.Produce.Records > 0 {
		reason = "its driver reports no batch sizes; measure with --protocol raw or kafka"
	}
	c.discard(name, reason, allFigures)
	c.unusable = name + ": " + reason
	return false
}

func (c *calibration) add(name string, run lab.Result) {
	if !c.usable(name, run) {
		return
	}
	if codec := cmp.Or(run.Workload.Compression, "none"); !slices.Contains(c.codecs, codec) {
		c.codecs = append(c.codecs, codec)
	}
	c.produced.add(run.Produce.Totals)
	if countsOnlyValues := run.Workload.Protocol == "native" && run.Produce.BatchBytes == run.Produce.Bytes; !countsOnlyValues {
		c.encoded.add(run.Produce.Totals)
	}
	c.noFsync = c.noFsync || !run.Workload.AwaitsFsync()
	c.disk.add(name, run)
	c.cpu.add(name, run)
	if limitOf(run) == lab.LimitLink {
		c.discard(name, "the plan takes the link from --nic and --nic-efficiency", figure{name: "link speed"})
	}
}

// inputs leaves what the runs do not determine at its default.
func (c *calibration) inputs() ([]sizing.Assignment, error) {
	if len(c.codecs) > 1 {
		return nil, fmt.Errorf("the measured runs use different codecs (%s): give only those that match the workload", strings.Join(c.codecs, ", "))
	}
	values := map[string]float64{}
	if c.produced.records > 0 {
		values["record_bytes"] = c.produced.payload / c.produced.records
	}
	if e := c.encoded; e.records > 0 {
		values["compression"] = max(1, e.payload/e.batches)
		values["record_overhead"] = max(0, e.batches-e.payload) / e.records
	}
	inputs := slices.Concat(sizing.Assign("measured", values), c.cpu.inputs(), c.disk.inputs())
	if len(inputs) == 0 && c.unusable != "" {
		return nil, errors.New("no measured run is usable: " + c.unusable)
	}
	for i := range inputs {
		inputs[i].NoFsync = c.noFsync && inputs[i].Source == "measured"
	}
	return slices.Concat(inputs, c.sweeps.inputs(), c.remarks()), nil
}
