package lab

// One rule, Evidence.saturatedDisk, decides whether a disk was saturated. The verdict, the condition disk-saturated
// and the limit of a shard sweep all use it, so that a report cannot contradict itself.

import (
	"fmt"
	"slices"

	"ringlog/internal/base/resources"
)

const (
	// diskWaitShareMin is the part of a run in which work waits for a saturated disk.
	diskWaitShareMin = 0.5
	// A device that works in parallel is always busy long before its limit. A queue before it also needs this many
	// requests that wait this long.
	queuedRequestsMin, queuedSecondsMin = 4, 0.005
	// queuedOperationsMin is more device operations in a row than a commit takes without a queue.
	queuedOperationsMin = 4
	// Between these sizes, a volume may run out of either bytes or operations.
	smallOperationBytes, largeOperationBytes = 16 << 10, 128 << 10
	// coldReadShareMin is the part of a broker's disk traffic from which its consumers depend on the disk.
	coldReadShareMin = 0.1
)

// saturatedDisk returns the broker that waited longest for a disk, and whether that disk was saturated.
func (e Evidence) saturatedDisk() (broker Witness, saturated bool) {
	broker = highest(e.Brokers, Witness.diskWaitShare)
	return broker, broker.Seconds >= evidenceSecondsMin && broker.diskWaitShare() >= diskWaitShareMin
}

// DiskSaturation reports whether a broker's disk was saturated, and describes the wait.
func (e Evidence) DiskSaturation() (description string, saturated bool) {
	broker, saturated := e.saturatedDisk()
	if !saturated {
		return "", false
	}
	return fmt.Sprintf("a disk of %s was saturated: work waited for it during %s of the run", broker.Name, asPercent(broker.diskWaitShare())), true
}

// diskWaitShare is the part of the run in which work waited for one of a broker's disks.
func (w Witness) diskWaitShare() float64 {
	seconds := w.SaturatedSeconds // only long waits, and all that a saved report of release 0.7.0 has
	if w.DiskWaitSeconds != nil {
		seconds = max(seconds, *w.DiskWaitSeconds)
	}
	busySeconds := w.busiestDevice().BusySeconds
	if w.queuesForStorage() { // also covers waits after the scheduler, in the device and for fsync
		seconds = max(seconds, busySeconds)
	}
	_, exhaustsCPU := outOfCPU([]Witness{w})
	if exhaustsCPU || w.crowded() { // a shard that waits for a CPU sees its writes complete late, although the device is idle
		seconds = min(seconds, busySeconds)
	}
	return min(1, w.rate(seconds))
}

// queuesForStorage reports whether produce requests spent most of their time in storage, and more than the device's latency explains.
func (w Witness) queuesForStorage() bool {
	p, d := w.Produce, w.busiestDevice()
	operationSeconds := quotient(d.WaitSeconds, d.ReadOperations+d.WriteOperations)
	manyWait := w.rate(p.StorageSeconds) >= queuedRequestsMin
	waitLong := quotient(p.StorageSeconds, p.Requests) >= max(queuedSecondsMin, queuedOperationsMin*operationSeconds)
	return manyWait && waitLong && p.StorageSeconds >= dominantShare*p.Seconds
}

func (w Witness) busiestDevice() resources.Device {
	return highest(w.Devices, func(d resources.Device) float64 { return d.BusySeconds })
}

func operationBytes(d resources.Device) float64 {
	return quotient(d.ReadBytes+d.WriteBytes, d.ReadOperations+d.WriteOperations)
}

// diskLimit names a saturated disk as the limit, unless the CPUs or the consumers explain the rate as well.
func (r Result) diskLimit() *finding {
	broker, saturated := r.Evidence.saturatedDisk()
	if !saturated || r.Evidence.fillsCoresOf(broker) {
		return nil
	}
	producersMissed := r.Workload.Paced() && r.Produce.RecordsPerSecond < keepsUpShare*r.Workload.Rate
	readsFromDisk := quotient(broker.Storage.ReadBytes, broker.Storage.ReadBytes+broker.Storage.WriteBytes) >= coldReadShareMin
	if r.consumersSetRate() && !producersMissed && !readsFromDisk {
		return nil
	}
	f := &finding{limit: LimitDisk, evidence: slices.Concat(broker.describeDiskWait(), broker.describeRequests(), broker.describeDevice())}
	switch size := operationBytes(broker.busiestDevice()); {
	case size >= largeOperationBytes:
		f.limit = LimitDiskBytes
	case size > 0 && size <= smallOperationBytes:
		f.limit = LimitDiskOperations
	default:
		return f
	}
	f.evidence = append(f.evidence, "no published limit was reached; bytes or operations is inferred from the operation size")
	return f
}

// fillsCoresOf reports whether a broker had no spare CPU, mostly because of the run's own processes.
func (e Evidence) fillsCoresOf(broker Witness) bool {
	var used float64
	for _, w := range e.witnesses() {
		if w.sharesCores(broker) {
			used += w.rate(w.CPU.Seconds)
		}
	}
	return broker.crowded() && used >= dominantShare*broker.CPU.Cores()
}
