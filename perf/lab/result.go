package lab

import (
	"time"

	"ringlog/internal/base/stalls"
	"ringlog/perf"
	"ringlog/perf/ending"
)

// Result is one run of one workload against one system, without its warm-up.
type Result struct {
	// Verdict is nil in the reports of older releases.
	Verdict  *RunVerdict `json:"verdict,omitempty"`
	Label    string      `json:"label"`
	Workload Workload    `json:"workload"`
	Started  time.Time   `json:"started"`
	Sample
	// Device is nil if the brokers' disks could not be observed.
	Device   *DeviceUse `json:"device,omitempty"`
	Evidence Evidence   `json:"evidence,omitzero"`
	// Cluster is zero with a custom driver.
	Cluster ClusterState `json:"cluster,omitzero"`
	// Objective is set by --max-p99 at a fixed rate.
	Objective Objective `json:"objective,omitzero"`
	// CustomDriver is set if the system has a driver of its own, which replaces the workload's protocol.
	CustomDriver bool `json:"custom_driver,omitempty"`
	// Congestion is the TCP congestion control of the generator's connections.
	Congestion string `json:"tcp_congestion_control,omitempty"`
	// Blocks is empty if the broker's files are not known. RecycledShare is the fraction it was derived from.
	Blocks        Blocks  `json:"blocks,omitempty"`
	RecycledShare float64 `json:"recycled_share,omitempty"`
	// Lateness is how late the generator woke up for scheduled sends. Latencies include it.
	Lateness *perf.Latency `json:"generator_lateness_us,omitempty"`
	// LongestStall is from the brokers' record of slow produce requests, if they keep one.
	LongestStall *stalls.Stall `json:"longest_stall,omitempty"`
	// Drain is set for a workload with a backlog.
	Drain Drain `json:"drain,omitzero"`
	// Worker is set in the report of a worker, and Workers in a merged one.
	Worker  Worker `json:"worker,omitzero"`
	Workers int    `json:"workers,omitempty"`
	// MissedWorkers are the indexes of the workers that did not sustain their share.
	MissedWorkers []int `json:"missed_workers,omitempty"`
	// AcknowledgedRecords includes those before and after the measured period.
	AcknowledgedRecords int64    `json:"acknowledged_records,omitempty"`
	KeptTopics          []string `json:"kept_topics,omitempty"`
	// DeletedRecords were removed by retention, during the warm-up too.
	DeletedRecords int64 `json:"deleted_records,omitempty"`
	// DirtyBytes is what the machine's page cache had yet to write when the measurement ended.
	DirtyBytes int64 `json:"dirty_bytes,omitempty"`
	// StolenCPUSeconds is the time for which a hypervisor kept runnable virtual CPUs waiting.
	StolenCPUSeconds float64 `json:"stolen_cpu_seconds,omitempty"`
	// OtherCPUSeconds was used by the rest of the machine, kernel threads included.
	OtherCPUSeconds float64  `json:"other_cpu_seconds"`
	Series          []Sample `json:"series"`
	Notes           []string `json:"notes,omitempty"`
	// Conditions change what the figures mean.
	Conditions perf.Conditions `json:"conditions,omitempty"`
	// Ending explains Error. Disturbance is a fault or quota that the clients of a completed run waited out.
	Ending      *ending.Ending `json:"ending,omitempty"`
	Disturbance *ending.Ending `json:"disturbance,omitempty"`
	// Error is set if the run failed or was interrupted. Summaries exclude such runs.
	Error string `json:"error,omitempty"`
}

// Sample is the measurements of a period.
type Sample struct {
	Seconds float64 `json:"seconds"`
	Produce Flow    `json:"produce,omitzero"`
	// Consume is the sum over all groups. Its latency is end to end.
	Consume   Flow    `json:"consume,omitzero"`
	Scan      Flow    `json:"scan,omitzero"`
	Generator Usage   `json:"generator"`
	Brokers   []Usage `json:"brokers,omitempty"`
}

// Primary is the flow that a workload is judged by: the producers', or else the scanners'.
func (s Sample) Primary(w Workload) Flow {
	if w.Producers == 0 {
		return s.Scan
	}
	return s.Produce
}

// BrokerTotal sums the brokers' use, except for the network, which they may share.
func (s Sample) BrokerTotal() (sum Usage) {
	for _, u := range s.Brokers {
		sum.CPUSeconds += u.CPUSeconds
		sum.RSSBytes += u.RSSBytes
		sum.DiskReadBytes += u.DiskReadBytes
		sum.DiskWriteBytes += u.DiskWriteBytes
		sum.PageFaults += u.PageFaults
	}
	return sum
}

// Flow is the traffic in one direction. MBPerSecond counts 10^6 bytes of record values.
type Flow struct {
	Totals
	RecordsPerSecond float64       `json:"records_per_s"`
	MBPerSecond      float64       `json:"mb_per_s"`
	Latency          *perf.Latency `json:"latency_us,omitempty"`
	// Batches is set for a whole run, if the driver sees them.
	Batches int64 `json:"batches,omitempty"`
	// Histogram holds the latencies in HdrHistogram's compressed V2 encoding.
	Histogram string `json:"histogram,omitempty"`
	// CatchUpRecords exceeded what the period offered. The rates exclude them. The totals, which resource use is divided by, do not.
	CatchUpRecords int64 `json:"catch_up_records,omitempty"`
}

// Totals counts records, the bytes of their values, and the bytes of their encoded, compressed batches.
type Totals struct {
	Records    int64 `json:"records"`
	Bytes      int64 `json:"bytes"`
	BatchBytes int64 `json:"batch_bytes"`
}

func (t *Totals) add(more Totals) {
	t.Records += more.Records
	t.Bytes += more.Bytes
	t.BatchBytes += more.BatchBytes
}
