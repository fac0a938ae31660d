package calibrate

// What runs show about a disk. A run gives the disk's capacity only if the disk limited it and no condition invalidates
// it. If it is unknown whether bytes or operations ran out, the throughput is a lower bound, which the plan does not
// exceed. Any other run leaves the capacity assumed. Write amplification counts the brokers' own writes only.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"ringlog/admin/sizing"
	"ringlog/perf"
	"ringlog/perf/lab"
)

// Limits that no verdict has.
const (
	limitTooShort lab.Limit = "too-short"
	limitOfSweep  lab.Limit = "sweep"
)

// otherLimits describes the runs that something other than the disk's throughput held back.
var otherLimits = map[lab.Limit]string{
	lab.LimitOfferedRate:    "the run sustained its offered rate, so the disk had room",
	lab.LimitDiskOperations: "disk operations limited the run",
	lab.LimitLink:           "the link limited the run",
	lab.LimitBrokerCPU:      "broker CPU limited the run",
	lab.LimitGenerator:      "the load generator limited the run",
	lab.LimitInFlight:       "too little in flight limited the run",
	lab.LimitUnknown:        "the run's limit is unknown",
	limitTooShort:           "the run lasted less than a second",
	limitOfSweep:            "the sweep found no disk limit",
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
	case run.Verdict.Limit != lab.LimitDiskBytes && otherLimits[run.Verdict.Limit] == "":
		return lab.LimitUnknown
	}
	return run.Verdict.Limit
}

// diskUse has the totals of a run. stored is the size of the batches on all replicas. own is what the brokers wrote,
// and device what all processes did; each is 0 if it is unknown.
type diskUse struct{ disks, stored, own, device, operations float64 }

func diskUseOf(run lab.Result) diskUse {
	// Brokers that were observed only as processes are on one machine, and are taken to share its disk.
	use := diskUse{disks: 1, stored: float64(run.Produce.BatchBytes) * float64(max(1, run.Workload.Replicas))}
	if watchedAll(run) {
		use.own = float64(run.BrokerTotal().DiskWriteBytes)
	}
	use.own = cmp.Or(use.own, reportedTotal(run, func(b lab.Witness) float64 { return b.Storage.WriteBytes }))
	if d := run.Device; d != nil && d.Brokers > 0 && d.WriteBytes > 0 {
		use.disks, use.device, use.operations = float64(max(1, cmp.Or(d.Devices, d.Brokers))), float64(d.WriteBytes), float64(d.WriteOperations)
	}
	return use
}

// written excludes what a cache absorbed and, as far as it is known, what other processes wrote.
func (u diskUse) written() float64 { return min(cmp.Or(u.own, u.device), cmp.Or(u.device, u.own)) }

// hasOtherWriters is for reports without conditions. It allows for the journal and for the file system's metadata.
func (u diskUse) hasOtherWriters() bool {
	const tolerance, metadataBytes = 1.5, 8 << 10
	return u.device > tolerance*cmp.Or(u.own, 2*u.stored)+metadataBytes*u.operations
}

// namedRun is a candidate for the disk's throughput.
type namedRun struct {
	name string
	diskRun
}

// diskEvidence sorts runs by what limited them. All rates are per disk.
type diskEvidence struct {
	*ledger
	sameSetup bool // see FromRuns
	// device is from perf device. The first of these lists that has a run gives the throughput.
	device, byBytes, lowerBounds []namedRun
	// operations and writeBytes have a value for each run that disk operations limited.
	operations, writeBytes []float64
	// others has the fastest writes for each of otherLimits.
	others map[lab.Limit]float64
	// missed is the fastest writes of a run that did not sustain its offered rate.
	missed float64
	// limited sums the bytes of the runs that the disk limited.
	limited diskUse
}

func (e *diskEvidence) add(name string, run lab.Result) {
	use, limit := diskUseOf(run), limitOf(run)
	diskSeconds, written, shared := use.disks*run.Seconds, use.written(), use.hasOtherWriters() && !e.sameSetup
	if shared {
		written = cmp.Or(use.own, use.stored)
	}
	rates := namedRun{name, diskRun{cmp.Or(written, float64(run.Produce.BatchBytes)) / diskSeconds, float64(run.Consume.BatchBytes+run.Scan.BatchBytes) / diskSeconds}}
	figures := []figure{diskThroughput(rates.written)}
	if use.own > 0 {
		figures = append(figures, writeAmplification(use.own/use.stored))
	}
	diskLimited := run.DiskLimited() && limit != limitTooShort
	if limit == lab.LimitDiskOperations {
		figures = append(figures, figure{name: "disk operations"})
	}
	switch {
	case e.discardInvalid(name, run.Conditions, perf.ResourceDisk, figures...):
	case diskLimited && shared:
		e.discard(name, "the device wrote far more than the brokers account for, so other processes shared it", figures...)
	case diskLimited:
		e.addAmplification(name, use)
		e.addCapacity(rates, use, run)
	case e.sameSetup && (limit == lab.LimitUnknown || limit == lab.LimitInFlight):
		e.lowerBounds = append(e.lowerBounds, rates)
	default:
		e.addOther(rates, run, figures...)
	}
}

func (e *diskEvidence) addAmplification(name string, use diskUse) {
	if use.own > 0 {
		e.limited.stored, e.limited.own = e.limited.stored+use.stored, e.limited.own+use.own
		return
	}
	e.record(sizing.Missing, name, "the run lacks the brokers' own disk writes, and a device counts those of all processes; repeat it with --server-pid",
		figure{name: "write amplification"})
}

func (e *diskEvidence) addCapacity(rates namedRun, use diskUse, run lab.Result) {
	switch limitOf(run) {
	case lab.LimitDiskBytes:
		e.byBytes = append(e.byBytes, rates)
	case lab.LimitDiskOperations:
		e.operations = append(e.operations, use.operations/use.disks/run.Seconds)
		e.writeBytes = append(e.writeBytes, max(use.own, use.stored)/use.operations)
		e.addOther(rates, run, diskThroughput(rates.written))
	default:
		e.lowerBounds = append(e.lowerBounds, rates)
	}
}

func (e *diskEvidence) addOther(rates namedRun, run lab.Result, figures ...figure) {
	limit := limitOf(run)
	e.discard(rates.name, otherLimits[limit], figures...)
	e.others[limit] = max(e.others[limit], rates.written)
	if run.Verdict != nil && run.Verdict.Outcome == lab.NotSustained {
		e.missed = max(e.missed, rates.written)
	}
}

// largeWriteBytes is the size of a busy log's writes. With smaller ones, perf device may be limited by their number.
const largeWriteBytes = 256 << 10

func (e *diskEvidence) addDevice(path string, report perf.Report, writeBytes int) {
	switch run := (namedRun{path, diskRun{written: report.MBPerSecond * 1e6}}); {
	case e.discardInvalid(path, report.Conditions, perf.ResourceDisk, diskThroughput(run.written)):
	case report.Seconds > 0 && report.Seconds < 1:
		e.discard(path, otherLimits[limitTooShort], diskThroughput(run.written))
	case writeBytes < largeWriteBytes:
		e.lowerBounds = append(e.lowerBounds, run)
	default:
		e.device = append(e.device, run)
	}
}

func (e *diskEvidence) inputs() []sizing.Assignment {
	values := map[string]float64{}
	if e.limited.own > 0 {
		values["write_amplification"] = max(1, e.limited.own/e.limited.stored)
	}
	if len(e.operations) > 0 {
		values["disk_iops"], values["disk_write_bytes"] = lab.Median(e.operations), lab.Median(e.writeBytes)
	}
	return append(e.throughput(), sizing.Assign("measured", values)...)
}

func (e *diskEvidence) discardAll(runs []namedRun, reason string) {
	for _, run := range runs {
		e.discard(run.name, reason, diskThroughput(run.written))
	}
}

// fit returns the speed that the runs show and the inputs that qualify it. It discards outliers.
func (e *diskEvidence) fit(runs []namedRun) (float64, []sizing.Assignment) {
	fastest := slices.MaxFunc(runs, func(a, b namedRun) int { return cmp.Compare(a.written, b.written) })
	var kept []diskRun
	for _, run := range runs {
		if run.written < diskBoundShare*fastest.written {
			e.discard(run.name, "it is less than half of that in "+fastest.name, diskThroughput(run.written))
		} else {
			kept = append(kept, run.diskRun)
		}
	}
	speed, interference, spread := fitDisk(kept)
	fitted := map[string]float64{"disk_spread": spread}
	if slices.ContainsFunc(kept, func(run diskRun) bool { return run.consumed > 0 }) {
		fitted["read_interference"] = interference
	}
	return speed, sizing.Assign("measured", fitted)
}

func (e *diskEvidence) throughput() (inputs []sizing.Assignment) {
	origin, source := sizing.Origin{Basis: sizing.Measured}, "measured"
	var speed float64
	if len(e.byBytes) > 0 { // also with perf device, which has no consumers to interfere
		speed, inputs = e.fit(e.byBytes)
	}
	const superseded = "another run identified the limit"
	switch {
	case len(e.device) > 0:
		e.discardAll(slices.Concat(e.byBytes, e.lowerBounds), "a report of perf device with large writes takes precedence")
		deviceSpeed, spread := e.fit(e.device)
		speed, inputs, source = deviceSpeed, append(inputs, spread...), e.device[len(e.device)-1].name
	case len(e.byBytes) > 0:
		e.discardAll(e.lowerBounds, superseded)
		origin.Finding = fmt.Sprintf("The disk limited a run, so %s is its throughput.", sizing.ByteRate.Format(speed))
	case e.hasUnexplainedLimit():
		speed, inputs = e.fit(e.lowerBounds)
		speed = max(speed, e.others[lab.LimitOfferedRate])
		origin.LowerBound = true
		origin.Finding = fmt.Sprintf("The disk saturated at %s, by either bytes or operations, and the plan allows each disk only that much. "+
			"Larger writes may be faster: measure with ringlog perf device and its default write size.", sizing.ByteRate.Format(speed))
	default:
		e.discardAll(e.lowerBounds, superseded)
		return e.fastestWrites()
	}
	return append(inputs, origin.Assign(source, map[string]float64{"disk_throughput": speed})...)
}

// fastestWrites lets the plan say how far an assumed disk goes beyond the runs.
func (e *diskEvidence) fastestWrites() []sizing.Assignment {
	if len(e.others) == 0 {
		return nil
	}
	limit := slices.MaxFunc(slices.Sorted(maps.Keys(e.others)), func(a, b lab.Limit) int { return cmp.Compare(e.others[a], e.others[b]) })
	hadRoom := limit == lab.LimitOfferedRate && e.missed == 0 || limit == lab.LimitLink || limit == limitTooShort
	origin := sizing.Origin{Basis: sizing.Measured, Saturated: !hadRoom, Finding: "The fastest run wrote " + sizing.ByteRate.Format(e.others[limit])}
	if e.missed == e.others[limit] {
		origin.Finding += " and was not sustained"
	}
	origin.Finding += "."
	return origin.Assign("measured", map[string]float64{"measured_writes": e.others[limit]})
}

// hasUnexplainedLimit is false for a rate search in which only the trials near the limit failed to name it.
func (e *diskEvidence) hasUnexplainedLimit() bool {
	explained := max(e.others[lab.LimitLink], e.others[lab.LimitBrokerCPU], e.others[lab.LimitGenerator], e.others[lab.LimitDiskOperations])
	return slices.ContainsFunc(e.lowerBounds, func(run namedRun) bool { return explained < sameLimitShare*run.written })
}
