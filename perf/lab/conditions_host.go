package lab

// Foreign load is what a host's devices and cores did, less what the run's own processes on that host account for.

import (
	"fmt"
	"slices"

	"ringlog/internal/base/chart"
	"ringlog/perf"
)

const (
	// Foreign I/O counts once it exceeds the sum of this rate and this share of the run's own.
	foreignBytesPerSecondMin, foreignShareMin = 2e6, 0.25
	// No process is charged for a file system's journal. It may add this much to each device write, up to a multiple of the run's own bytes.
	journalBytesPerWrite, journalRatioMax = 6 << 10, 5
	// Foreign CPU counts above this many cores and foreignShareMin of all.
	foreignCoresMin = 0.5
)

func (e Evidence) countsStorage() bool {
	return e.hasAllBrokers() && !slices.ContainsFunc(e.Brokers, func(b Witness) bool { return !b.Storage.Counted })
}

// diskReadBytes prefers the brokers' own counters to those of their devices.
func (f facts) diskReadBytes() (read float64, known bool) {
	switch device := f.DeviceUse(f.seconds); {
	case f.countsStorage():
		for _, b := range f.Brokers {
			read += b.Storage.ReadBytes
		}
		return read, true
	case device != nil:
		return float64(device.ReadBytes), true
	case f.localReadBytes != nil:
		return *f.localReadBytes, true
	}
	return 0, false
}

// foreignIO reports the first host that had any. One busy disk limits a cluster, and would vanish in the sum over all.
func (f facts) foreignIO() perf.Conditions {
	if !f.countsStorage() {
		return nil
	}
	for _, b := range f.Brokers {
		elsewhere := func(other Witness) bool { return other.Host != b.Host || len(other.Devices) == 0 }
		host := Evidence{Brokers: slices.DeleteFunc(slices.Clone(f.Brokers), elsewhere)}
		if found := host.foreignIOOfHost(); len(found) > 0 {
			return found
		}
	}
	return nil
}

func (e Evidence) foreignIOOfHost() perf.Conditions {
	perSecond := e.DeviceUse(1)
	if perSecond == nil || e.Brokers[0].Seconds < evidenceSecondsMin {
		return nil
	}
	var written, read float64
	for _, b := range e.Brokers {
		written, read = written+b.rate(b.Storage.WriteBytes), read+b.rate(b.Storage.ReadBytes)
	}
	margin := foreignBytesPerSecondMin + foreignShareMin*(written+read)
	journal := min(journalBytesPerWrite*float64(perSecond.WriteOperations), journalRatioMax*written)
	check := func(kind perf.ConditionKind, verb string, all, own, allowed float64) perf.Conditions {
		return conditionIf(all-own > allowed, kind, fmt.Sprintf("other processes shared the disk of %s: it %s %s MB/s, of which the run caused %s",
			e.Brokers[0].Name, verb, chart.Number(all/1e6), chart.Number(own/1e6)), perf.ResourceDisk)
	}
	return slices.Concat(check(ForeignWrites, "wrote", float64(perSecond.WriteBytes), written, margin+journal),
		check(ForeignReads, "read", float64(perSecond.ReadBytes), read, margin))
}

// foreignCores is the use of w's cores that no witness accounts for.
func (e Evidence) foreignCores(w Witness) float64 {
	cores := float64(len(w.CPU.Allowed)) - w.rate(w.CPU.IdleSeconds+w.CPU.StolenSeconds)
	for _, peer := range e.witnesses() {
		if w.sharesCores(peer) {
			cores -= peer.rate(peer.CPU.Seconds)
		}
	}
	return cores
}

// foreignCPU invalidates the CPU figures only if no core was spare.
func (f facts) foreignCPU() perf.Conditions {
	const message = "other processes and the kernel used more than half a core"
	found := f.otherCores > foreignCoresMin
	for _, w := range f.witnesses() {
		complete := f.usesBrokers && f.hasAllBrokers() && !f.partial && w.Seconds >= evidenceSecondsMin
		if complete && f.foreignCores(w) > max(foreignCoresMin, foreignShareMin*float64(len(w.CPU.Allowed))) {
			if found = true; w.crowded() {
				return conditionIf(true, ForeignCPU, message+", and "+w.Name+" had none to spare", perf.ResourceCPU)
			}
		}
	}
	return conditionIf(found, ForeignCPU, message)
}

func (f facts) stolenCPU() (found perf.Conditions) {
	cores := f.stolenCores
	var invalidates []perf.Resource
	for _, b := range f.Brokers {
		if b.Seconds < evidenceSecondsMin {
			continue
		}
		stolen := b.rate(b.CPU.StolenSeconds)
		if cores = max(cores, stolen); stolen > foreignShareMin*float64(len(b.CPU.Allowed)) {
			invalidates = []perf.Resource{perf.ResourceCPU}
		}
	}
	for _, warning := range (perf.CPU{Stolen: 100 * cores}).Warnings() {
		found = append(found, perf.Condition{Kind: StolenCPU, Message: warning, Invalidates: invalidates})
	}
	return found
}
