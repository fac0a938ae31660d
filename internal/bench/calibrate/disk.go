package calibrate

// What runs show about a disk. A run gives the disk's capacity only if the disk limited it. A run that saturated
// without exhausting a known resource gives a lower bound, which the plan does not exceed. Any other run leaves the
// capacity assumed, and the plan says how far it goes beyond the run.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"ringlog/internal/bench/lab"
	"ringlog/internal/bench/sizing"
)

// Limits that no verdict has.
const (
	limitTooShort lab.Limit = "too-short"
	limitOfSweep  lab.Limit = "sweep"
)

// otherLimits describes the runs that something other than the disk's throughput held back.
var otherLimits = map[lab.Limit]string{
	lab.LimitOfferedRate:    "A run sustained its offered rate",
	lab.LimitDiskOperations: "Disk operations limited a run",
	lab.LimitLink:           "The link limited a run",
	lab.LimitBrokerCPU:      "Broker CPU limited a run",
	lab.LimitGenerator:      "The load generator limited a run",
	limitTooShort:           "A run lasted less than a second",
	limitOfSweep:            "A sweep found no disk limit",
}

// sameLimitShare: a run with a known limit explains runs without one if it reached this share of their rate.
const sameLimitShare = 0.9

// limitOf also judges the runs of older releases and of perf produce, which have no verdict.
func limitOf(run lab.Result) lab.Limit {
	switch {
	case run.Seconds < 1:
		return limitTooShort
	case run.Workload.Rate > 0 && run.Verdict == nil && run.KeptUp(), run.Verdict != nil && run.Verdict.Outcome == lab.Sustained:
		return lab.LimitOfferedRate
	case run.Verdict == nil, run.Verdict.Limit == lab.LimitDiskOperations && diskUseOf(run).operations <= 0:
		return lab.LimitUnknown
	}
	return run.Verdict.Limit
}

// diskUse has the totals of a run for the observed disks. stored is the size of the batches on all replicas.
type diskUse struct{ disks, stored, written, operations float64 }

func diskUseOf(run lab.Result) diskUse {
	produced, copies := float64(run.Produce.BatchBytes), max(1, run.Workload.Replicas)
	// Brokers that were observed only as processes are on one machine, and are taken to share its disk.
	use := diskUse{disks: 1, stored: produced * float64(copies), written: float64(run.BrokerTotal().DiskWriteBytes)}
	d := run.Device
	if d == nil || d.Brokers <= 0 || d.WriteBytes <= 0 {
		return use
	}
	use.disks, use.operations = float64(max(1, cmp.Or(d.Devices, d.Brokers))), float64(d.WriteOperations)
	// A device also counts the writes of other processes, which matter only if they helped to fill it.
	wasFull := run.Verdict != nil && (run.Verdict.Limit == lab.LimitDiskBytes || run.Verdict.Limit == lab.LimitDiskOperations)
	if wasFull || use.written == 0 || len(run.Brokers) < d.Brokers {
		use.written = float64(d.WriteBytes)
	}
	return use
}

// diskEvidence sorts runs by what limited them. All rates are per disk.
type diskEvidence struct {
	device      []diskRun // from perf device
	devicePath  string
	byBytes     []diskRun
	unexplained []diskRun
	// operations and writeBytes have a value for each run that disk operations limited.
	operations, writeBytes []float64
	// others has the fastest writes for each of otherLimits.
	others map[lab.Limit]float64
	// missed is the fastest writes of a run that did not sustain its offered rate.
	missed float64
	// limited sums the bytes of the runs that the disk limited, and notLimited those of the other runs.
	limited, notLimited diskUse
}

func (e *diskEvidence) add(run lab.Result) {
	if run.Seconds <= 0 || run.Produce.BatchBytes <= 0 {
		return
	}
	use, limit := diskUseOf(run), limitOf(run)
	if use.written > 0 {
		sum := &e.notLimited
		if run.DiskLimited() && limit != limitTooShort {
			sum = &e.limited
		}
		sum.stored, sum.written = sum.stored+use.stored, sum.written+use.written
	}
	diskSeconds := use.disks * run.Seconds
	rates := diskRun{max(use.written, float64(run.Produce.BatchBytes)) / diskSeconds, float64(run.Consume.BatchBytes+run.Scan.BatchBytes) / diskSeconds}
	switch {
	case limit == lab.LimitDiskBytes:
		rates.written = cmp.Or(use.written/diskSeconds, rates.written) // without what a cache absorbed
		e.byBytes = append(e.byBytes, rates)
	case otherLimits[limit] == "":
		e.unexplained = append(e.unexplained, rates)
	case e.others == nil:
		e.others = map[lab.Limit]float64{limit: rates.written}
	default:
		e.others[limit] = max(e.others[limit], rates.written)
	}
	if run.Verdict != nil && run.Verdict.Outcome == lab.NotSustained {
		e.missed = max(e.missed, rates.written)
	}
	if limit == lab.LimitDiskOperations {
		e.operations, e.writeBytes = append(e.operations, use.operations/diskSeconds), append(e.writeBytes, use.written/use.operations)
	}
}

// largeWriteBytes is the size of a busy log's writes. With smaller ones, perf device may be limited by their number.
const largeWriteBytes = 256 << 10

func (e *diskEvidence) addDevice(path string, bytesPerSecond float64, writeBytes int) {
	if run := (diskRun{written: bytesPerSecond}); writeBytes < largeWriteBytes {
		e.unexplained = append(e.unexplained, run)
	} else {
		e.device, e.devicePath = append(e.device, run), path
	}
}

func (e *diskEvidence) inputs() []sizing.Assignment {
	inputs := append(e.throughput(), e.amplification()...)
	if len(e.device) > 0 {
		speed, _, spread := fitDisk(e.device)
		inputs = append(inputs, sizing.Assign(e.devicePath, map[string]float64{"disk_throughput": speed, "disk_spread": spread})...)
	}
	if len(e.operations) > 0 {
		inputs = append(inputs, sizing.Assign("measured", map[string]float64{"disk_iops": lab.Median(e.operations), "disk_write_bytes": lab.Median(e.writeBytes)})...)
	}
	return inputs
}

// amplification leaves the figure to the model unless the disk limited a run.
func (e *diskEvidence) amplification() []sizing.Assignment {
	if e.limited.written > 0 {
		return sizing.Assign("measured", map[string]float64{"write_amplification": max(1, e.limited.written/e.limited.stored)})
	}
	if e.notLimited.written == 0 {
		return nil
	}
	finding := fmt.Sprintf("The plan discards the measured write amplification of %s and uses its model: "+
		"the disk was not shown to be the limit, and one with room gets extra writes.", sizing.Number.Format(e.notLimited.written/e.notLimited.stored))
	return sizing.Origin{Basis: sizing.Assumed, Finding: finding}.Assign("default", map[string]float64{"write_amplification": 1})
}

func (e *diskEvidence) throughput() []sizing.Assignment {
	origin := sizing.Origin{Basis: sizing.Measured}
	var speed, interference, spread float64
	switch {
	case len(e.byBytes) > 0:
		speed, interference, spread = fitDisk(e.byBytes)
		origin.Finding = fmt.Sprintf("The disk limited a run, so %s is its throughput.", sizing.ByteRate.Format(speed))
	case e.hasUnexplainedLimit():
		speed, interference, spread = fitDisk(e.unexplained)
		speed = max(speed, e.others[lab.LimitOfferedRate])
		origin.LowerBound = true
		origin.Finding = fmt.Sprintf("A run saturated at %s of writes, and its limit is unknown. The plan allows each disk only that much, at any link speed. "+
			"If the limit was the link or the generator, fewer brokers may do: measure again with ringlog perf run or perf device.", sizing.ByteRate.Format(speed))
	case len(e.others) > 0 && len(e.device) == 0:
		limit := slices.MaxFunc(slices.Sorted(maps.Keys(e.others)), func(a, b lab.Limit) int { return cmp.Compare(e.others[a], e.others[b]) })
		origin.Finding = fmt.Sprintf("%s at %s of writes, so disk throughput was not measured.", otherLimits[limit], sizing.ByteRate.Format(e.others[limit]))
		if e.missed == e.others[limit] {
			origin.Finding += " That run was not sustained."
		}
		return origin.Assign("measured", map[string]float64{"measured_writes": e.others[limit]})
	default:
		return nil
	}
	fitted := map[string]float64{"disk_spread": spread}
	if slices.ContainsFunc(slices.Concat(e.byBytes, e.unexplained), func(run diskRun) bool { return run.consumed > 0 }) {
		fitted["read_interference"] = interference
	}
	return append(origin.Assign("measured", map[string]float64{"disk_throughput": speed}), sizing.Assign("measured", fitted)...)
}

// hasUnexplainedLimit is false for a rate search in which only the trials near the limit failed to name it.
func (e *diskEvidence) hasUnexplainedLimit() bool {
	explained := max(e.others[lab.LimitLink], e.others[lab.LimitBrokerCPU], e.others[lab.LimitGenerator], e.others[lab.LimitDiskOperations])
	return slices.ContainsFunc(e.unexplained, func(run diskRun) bool { return explained < sameLimitShare*run.written })
}
