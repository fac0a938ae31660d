package sizing

// Advice that follows from a plan's figures. A note states the figure that caused it, and asks for no input that was given.

import (
	"fmt"
	"math"
	"slices"
)

const (
	largeClusterBrokers = 100
	slowRefillBytes     = 50e12
	manyBrokerReplicas  = 4000
	brokerReplicasMax   = 100_000 // docs/operating/limits.md
)

// belowMinimum is for readers of the JSON warnings. The text has the same in its answer.
const belowMinimum = "--nodes is below the minimum for this workload."

func (p *Plan) advice(v map[string]float64) []string {
	measuredCPU := p.Inputs["cpu_produce"].Basis == Measured
	tableSuffices := v["table_disks"] <= v["utilization"] && v["produce_in"]*(1+v["groups"]) <= v["random_throughput"]*v["utilization"] &&
		limits(v)[0].Brokers <= 1 && v["broker_stored"] <= slowRefillBytes
	found := []string{}
	for _, w := range []struct {
		applies bool
		text    string
	}{
		{v["compression"] < 1, fmt.Sprintf("A compression of %g makes records larger. If it is Kafka's compression-rate, which is compressed size divided by uncompressed size, give --compression %.3g.",
			v["compression"], 1/v["compression"])},
		{v["brokers"] < v["minimum"], belowMinimum},
		{math.Mod(v["brokers"], v["zones"]) != 0, fmt.Sprintf("The plan assumes even load, but %s cannot be spread evenly over %g zones.", brokerCount(v["brokers"]), v["zones"])},
		{v["broker_replicas"] > manyBrokerReplicas, replicasNote(v)},
		{v["disk_size"] == 0, fmt.Sprintf("Storage is not checked (%s with all replicas): give --disk-size.", Bytes.Format(v["stored"]))},
		{v["busy_cores"] == 0 && !p.hasReports(), "CPU is not checked: give --measured."},
		{v["batch"] > 0 && !goesDirect(v["commit_bytes"]), fmt.Sprintf("Batches of %s go through the journal, so the plan counts %s disk bytes per byte. Batches of %s or more are written once.",
			Bytes.Format(math.Round(v["batch"])), Number.Format(v["amplification"]), directSize)},
		{v["overload_ingest"] > 0 && binding(v) != "network", fmt.Sprintf("Once producers have a backlog, their batches fill and the disks store up to %s, at a higher latency.", ByteRate.Format(v["overload_ingest"]))},
		{v["overload_ingest"] > 0 && v["overload_ingest"] < v["produce_in"], "Saturated disks carry less than the peak rate, so producers with a backlog may not catch up."},
		{measuredCPU && p.Range == nil, "This plan has no range, which takes at least three usable runs."},
		{v["partition_count"] < v["partitions_min"], partitionsNote(v)},
		{v["groups"] > 0 && v["cold_disk_use"] > 1 && v["disk_use"] <= 1, fmt.Sprintf("Groups that lag by more than %s read from disk. If all do, the disks need %s of their throughput, "+
			"so they may not catch up. Limit bursts with producer quotas.", Seconds.Format(v["cache_window"]), Fraction.Format(v["cold_disk_use"]))},
		{v["broker_stored"] > slowRefillBytes && v["brokers"] >= v["minimum"] && v["replicas"] > 1, refillNote(v)},
		{v["broker_rate"] > 1e6 && !measuredCPU, fmt.Sprintf("Each broker leads %s: confirm that with ringlog perf run.", recordRate(v["broker_rate"]))},
		{v["shards"] > ceil(v["cores"]/4), fmt.Sprintf("The default of one shard per four cores is too few for this rate: set shards=%g.", v["shards"])},
		{v["brokers"] > largeClusterBrokers, fmt.Sprintf("With %s, consider several clusters.", brokerCount(v["brokers"]))},
		{tableSuffices && p.Capacity == nil, fmt.Sprintf("At %s, a database table on one disk may do.", recordRate(v["peak_rate"]))},
	} {
		if w.applies {
			found = append(found, w.text)
		}
	}
	return append(found, extrapolations(v)...)
}

// hasReports is true if a run's figures were read. A remark then explains a missing CPU cost.
func (p *Plan) hasReports() bool {
	return p.Inputs["cpu_produce"].Basis == Measured || slices.ContainsFunc(p.Remarks, func(r Remark) bool { return len(r.Runs) > 0 })
}

func refillNote(v map[string]float64) string {
	note := fmt.Sprintf("A replaced broker must copy %s", Bytes.Format(v["broker_stored"]))
	if v["refill_speed"] > 0 {
		note += ", which takes " + Seconds.Format(v["refill_time"])
	}
	if v["tiered_local"] < v["stored"] && v["local_retention"] < v["retention"] {
		note += fmt.Sprintf(". With --tiered, brokers keep only %s", Seconds.Format(v["local_retention"]))
	}
	return note + "."
}

func replicasNote(v map[string]float64) string {
	cause, effect := "", "which slows down failover and startup"
	if v["partitions"] == 0 {
		cause = fmt.Sprintf(", derived from --ms-per-record %g,", v["ms_per_record"])
	}
	if v["broker_replicas"] > brokerReplicasMax {
		effect = "but a broker holds at most " + Count.Format(brokerReplicasMax)
	}
	return fmt.Sprintf("%s partitions%s make %s replicas per broker, %s.", Count.Format(v["partition_count"]), cause, Count.Format(v["broker_replicas"]), effect)
}

func partitionsNote(v map[string]float64) string {
	purpose := "to spread the load over the brokers"
	if v["consumers"] == v["partitions_min"] {
		purpose = fmt.Sprintf("for consumers with --ms-per-record %g", v["ms_per_record"])
	}
	return fmt.Sprintf("It takes %s partitions, not %s, %s.", Count.Format(v["partitions_min"]), Count.Format(v["partition_count"]), purpose)
}
