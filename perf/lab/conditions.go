package lab

// Every perf command reduces its run to facts, from which the rules in this file and in conditions_host.go derive its
// conditions. The notes that drivers left become conditions too. In turn, a condition that the user did not ask for is
// copied to the notes, so that programs that read only those see it.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ringlog/internal/base/chart"
	"ringlog/perf"
	"ringlog/record"
)

// The kinds of conditions. docs/operating/performance.md describes each.
const (
	UnderReplicated perf.ConditionKind = "under-replicated"
	LeaderChanged   perf.ConditionKind = "leader-changed"
	BrokersDown     perf.ConditionKind = "brokers-down"
	LateResponses   perf.ConditionKind = "late-responses"
	MemoryStorage   perf.ConditionKind = "memory-storage"
	OtherProducers  perf.ConditionKind = "other-producers"
	ForeignWrites   perf.ConditionKind = "foreign-writes"
	ForeignReads    perf.ConditionKind = "foreign-reads"
	ForeignCPU      perf.ConditionKind = "foreign-cpu"
	StolenCPU       perf.ConditionKind = "stolen-cpu"
	CachedReads     perf.ConditionKind = "cached-reads"
	DiskReads       perf.ConditionKind = "disk-reads"
	DiskSaturated   perf.ConditionKind = "disk-saturated"
	NoFsync         perf.ConditionKind = "no-fsync"
	SmallBatches    perf.ConditionKind = "small-batches"
	Compressed      perf.ConditionKind = "compressed"
	Unchecked       perf.ConditionKind = "unchecked"
	Caveat          perf.ConditionKind = "caveat"
)

// descriptiveKinds follow from what was asked for, and are no sign of trouble.
var descriptiveKinds = []perf.ConditionKind{DiskReads, DiskSaturated, NoFsync, SmallBatches, Compressed, Unchecked}

var allResources = []perf.Resource{perf.ResourceDisk, perf.ResourceCPU, perf.ResourceNetwork}

// facts are the input of the rules. What is unknown is zero.
type facts struct {
	Evidence
	cluster ClusterState
	seconds float64
	// usesBrokers is false for a run on a local directory, or with a custom driver.
	usesBrokers bool
	// partial is set if the run has clients that these facts omit, such as other workers.
	partial bool
	// otherCores and stolenCores are those of the generator's host.
	otherCores, stolenCores float64
	// localReadBytes is what the processes of --server-pid read from disks.
	localReadBytes *float64

	skipsFsync             bool
	sent                   Flow
	batchBytesMax          int
	prebuiltBatches        bool
	codec                  string
	countsBatchBytes       bool
	backlogBytes, oldBytes float64 // stored bytes that were read from a backlog, and by other readers of old records
}

// conditionIf returns a list of one condition, or none.
func conditionIf(applies bool, kind perf.ConditionKind, message string, invalidates ...perf.Resource) perf.Conditions {
	if !applies {
		return nil
	}
	return perf.Conditions{{Kind: kind, Message: message, Invalidates: invalidates}}
}

// conditions applies the rules, the gravest first.
func (f facts) conditions() perf.Conditions {
	return slices.Concat(f.cluster.conditions(), f.otherProducers(), f.foreignIO(), f.foreignCPU(), f.stolenCPU(), f.readSource(), f.diskSaturated(),
		conditionIf(f.skipsFsync, NoFsync, "writes counted before any fsync, so the figures do not hold for topics that wait for one"),
		f.lateResponses(), f.smallBatches(), f.compressed(), f.unchecked())
}

// derive adds what follows from f to the conditions and notes of a run.
func (f facts) derive(conditions *perf.Conditions, notes *[]string) {
	derived := f.conditions()
	for _, c := range derived {
		if !slices.Contains(descriptiveKinds, c.Kind) && !slices.Contains(*notes, c.Message) {
			*notes = append(*notes, c.Message)
		}
	}
	*conditions = append(derived, slices.DeleteFunc(slices.Clone(*conditions), func(c perf.Condition) bool { return states(derived, c.Message) })...)
}

// WithCaveats appends the notes that are not yet conditions.
func WithCaveats(list perf.Conditions, notes []string) perf.Conditions {
	for _, note := range notes {
		list = append(list, conditionIf(!states(list, note), Caveat, note)...)
	}
	return list
}

func (r *Result) deriveConditions() {
	if r.Seconds > 0 {
		r.facts().derive(&r.Conditions, &r.Notes)
	}
	if r.Workers == 0 { // the notes of a merge also summarise each worker
		r.Conditions = WithCaveats(r.Conditions, r.Notes)
	}
}

func (r Result) facts() facts {
	w := r.Workload
	f := facts{Evidence: r.Evidence, cluster: r.Cluster, seconds: r.Seconds, usesBrokers: !r.CustomDriver, partial: r.Worker.Count > 1 || r.Error != "",
		stolenCores: r.StolenCPUSeconds / r.Seconds, skipsFsync: w.Producers > 0 && !w.AwaitsFsync(),
		sent: r.Produce, batchBytesMax: w.BatchBytes, prebuiltBatches: w.Protocol == "raw", codec: w.Compression,
		oldBytes: quotient(float64(r.Scan.BatchBytes), float64(w.Scanners))} // scanners may share a read
	if len(r.Brokers) > 0 {
		f.localReadBytes = new(float64(r.BrokerTotal().DiskReadBytes))
		f.otherCores = r.OtherCPUSeconds / r.Seconds
	}
	if witnessesKnowMore := r.Evidence.hasAllBrokers() && (r.Workers > 1 || len(r.Evidence.Brokers) > len(r.Brokers)); witnessesKnowMore {
		f.otherCores = 0 // it includes the other workers and brokers on this host
	}
	if w.Compression == "none" {
		f.oldBytes = quotient(float64(r.Scan.Bytes), float64(w.Scanners))
	}
	if !r.backlogRemains() {
		f.backlogBytes = float64(w.BacklogBytes) * quotient(float64(r.Produce.BatchBytes), float64(r.Produce.Bytes))
	}
	return f
}

func (s ClusterState) conditions() perf.Conditions {
	return slices.Concat(
		conditionIf(s.UnderReplicated > 0, UnderReplicated, fmt.Sprintf("%d of %d watched partitions had as few as %s during the run; see `ringlog cluster status`",
			s.UnderReplicated, s.Partitions, s.describeReplicas()), allResources...),
		conditionIf(s.LeaderChanges > 0, LeaderChanged, fmt.Sprintf("%d of %d watched partitions lost or changed their leader during the run",
			s.LeaderChanges, s.Partitions), allResources...),
		conditionIf(s.BrokersDown > 0, BrokersDown, fmt.Sprintf("%d registered broker(s) were down; see `ringlog cluster status`", s.BrokersDown)),
		conditionIf(len(s.InMemory) > 0, MemoryStorage, fmt.Sprintf("%s stored data on tmpfs or ramfs, where fsync does nothing, so the figures are not those of a disk",
			strings.Join(s.InMemory, ", ")), perf.ResourceDisk))
}

// otherProducers relies on every request having at least one batch. The margin covers periods that differ slightly.
func (f facts) otherProducers() perf.Conditions {
	const ratioMax, marginRequests = 1.5, 100
	var requests float64
	for _, b := range f.Brokers {
		requests += b.Produce.Requests
	}
	counted := !f.partial && f.sent.Batches > 0 && f.seconds >= evidenceSecondsMin
	return conditionIf(counted && requests > ratioMax*float64(f.sent.Batches)+marginRequests, OtherProducers,
		fmt.Sprintf("the brokers handled %s produce requests, but the run sent only %s batches, so their figures include other clients",
			chart.Number(requests), chart.Number(float64(f.sent.Batches))), allResources...)
}

func (f facts) diskSaturated() perf.Conditions {
	description, saturated := f.DiskSaturation()
	return conditionIf(saturated, DiskSaturated, description+", so the latency includes its queue")
}

// lateResponses explains a percentile that no progress line can have shown.
func (f facts) lateResponses() perf.Conditions {
	l := f.sent.Latency
	return conditionIf(l != nil && float64(l.P99)/1e6 > max(f.seconds, 1), LateResponses,
		"the p99 is longer than the run: it includes responses that arrived after the last progress line")
}

// readSource says where old records came from. It ignores consumers at the log end, which are meant to be served from memory.
func (f facts) readSource() perf.Conditions {
	read, known := f.diskReadBytes()
	old := max(f.backlogBytes, f.oldBytes)
	if !known || old <= 0 {
		return nil
	}
	if read >= old/2 {
		return conditionIf(true, DiskReads, "the brokers read most of the old records from their disks")
	}
	return conditionIf(true, CachedReads, "the brokers served most of the old records from memory; to measure their disks, "+
		"read more than fits in their RAM, or start Ringlog with ringlog.spare.ram.bytes=0")
}

// smallBatches applies if prebuilt batches had room for another record, or a client's were less than half full.
func (f facts) smallBatches() perf.Conditions {
	const framingBytesMax = 16 // of a record without a key
	if f.sent.Batches == 0 || f.sent.Records == 0 {
		return nil
	}
	records := float64(f.sent.Records) / float64(f.sent.Batches)
	room := float64(f.batchBytesMax-record.HeaderBytes) / (float64(f.sent.Bytes)/float64(f.sent.Records) + framingBytesMax)
	rate, size := chart.Number(quotient(float64(f.sent.Batches), f.seconds)), chart.Number(records)
	if f.prebuiltBatches {
		return conditionIf(records+1 <= room, SmallBatches, fmt.Sprintf("the run sent %s requests/s of %s record(s) each, not batches of %d B: "+
			"a batch holds the records of at most 10 ms, and latency excludes the time to fill it", rate, size, f.batchBytesMax))
	}
	return conditionIf(2*records <= room, SmallBatches,
		fmt.Sprintf("the clients sent %s batches/s of %s record(s) on average, less than half of the %d B allowed", rate, size, f.batchBytesMax))
}

func (f facts) compressed() perf.Conditions {
	message, other, otherBytes := "MB/s counts values before compression", "compressed batches", f.sent.BatchBytes
	if f.countsBatchBytes {
		message, other, otherBytes = "MB/s counts batches after compression, unlike in perf run", "uncompressed values", f.sent.Bytes
	}
	if otherBytes > 0 {
		message += fmt.Sprintf("; the %s were %s MB/s", other, chart.Number(quotient(float64(otherBytes)/1e6, f.seconds)))
	}
	return conditionIf(cmp.Or(f.codec, "none") != "none", Compressed, message)
}

// unchecked keeps an empty list from vouching for what nobody saw.
func (f facts) unchecked() perf.Conditions {
	if f.cluster.Partitions == 0 && !f.cluster.StorageKnown {
		return conditionIf(f.usesBrokers, Unchecked, "replicas, tmpfs and other disk load were not checked, which needs a response from the Kafka listeners (--brokers)")
	}
	return slices.Concat(conditionIf(f.cluster.Partitions == 0, Unchecked, "replicas were not checked, because the brokers did not describe the topic"),
		conditionIf(!f.cluster.StorageKnown, Unchecked, "tmpfs and other disk load may have gone unnoticed, because not every broker reported on its storage"))
}
