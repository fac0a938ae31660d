package lab

import (
	"math"

	"ringlog/perf"
)

// direction says which way a metric improves.
type direction int

const (
	lower direction = iota - 1
	neutral
	higher
)

// metric is one figure of a run. Its value is not finite if it was not measured.
type metric struct {
	name   string
	better direction
	value  func(Result) float64
}

// measured treats zero as not measured.
func measured(v float64) float64 {
	if v == 0 {
		return math.NaN()
	}
	return v
}

type percentiles struct{ p50, p99, p999 float64 }

func millis(l *perf.Latency) percentiles {
	if l == nil {
		return percentiles{math.NaN(), math.NaN(), math.NaN()}
	}
	return percentiles{float64(l.P50) / 1000, float64(l.P99) / 1000, float64(l.P999) / 1000}
}

func (s Sample) megabytesPerSecond(bytes int64) float64 { return float64(bytes) / 1e6 / s.Seconds }

// ofBrokers returns v if broker processes were sampled.
func (s Sample) ofBrokers(v float64) float64 {
	if len(s.Brokers) == 0 {
		return math.NaN()
	}
	return v
}

// deviceMetric is measured if the brokers reported their devices.
func deviceMetric(name string, value func(Result) float64) metric {
	return metric{name, neutral, func(r Result) float64 {
		if r.Device == nil {
			return math.NaN()
		}
		return value(r)
	}}
}

// amplification is unknown if other processes wrote to the device.
func (r Result) amplification() float64 {
	if HasKind(r.Conditions, ForeignWrites, OtherProducers) {
		return math.NaN()
	}
	return float64(r.Device.WriteBytes) / float64(r.Produce.Bytes)
}

// memoryReadPercent is the part of the consumed and scanned bytes for which the brokers did not read their disks.
func (r Result) memoryReadPercent() float64 {
	stored := func(f Flow) float64 {
		if f.BatchBytes == 0 && r.Workload.Compression == "none" {
			return float64(f.Bytes)
		}
		return float64(f.BatchBytes)
	}
	served := stored(r.Consume) + stored(r.Scan)
	read, known := r.facts().diskReadBytes()
	if !known || served == 0 {
		return math.NaN()
	}
	return 100 * max(1-read/served, 0)
}

// networkBytes is the generator's traffic in both directions. Loopback reports each byte twice.
func (s Sample) networkBytes() (sum int64) {
	for _, traffic := range s.Generator.Network {
		sum += traffic.RxBytes + traffic.TxBytes
	}
	return sum - s.Generator.Network["lo"].RxBytes
}

var (
	throughput = metric{"MB/s", higher, func(r Result) float64 { return r.Primary(r.Workload).MBPerSecond }}
	p50        = metric{"p50 ms", lower, func(r Result) float64 { return millis(r.Produce.Latency).p50 }}
	p99        = metric{"p99 ms", lower, func(r Result) float64 { return millis(r.Produce.Latency).p99 }}
	endToEnd   = metric{"end-to-end p99 ms", lower, func(r Result) float64 { return millis(r.Consume.Latency).p99 }}
	efficiency = metric{"MB per broker CPU second", higher, func(r Result) float64 {
		return float64(r.Primary(r.Workload).Bytes) / 1e6 / r.BrokerTotal().CPUSeconds
	}}
	deliveryCost = metric{"broker CPU seconds per delivered GB", lower, func(r Result) float64 {
		return r.ofBrokers(r.BrokerTotal().CPUSeconds / (float64(r.Consume.Bytes) / 1e9))
	}}
	brokerCPU = metric{"broker CPU cores", neutral, func(r Result) float64 { return r.ofBrokers(r.BrokerTotal().CPUSeconds / r.Seconds) }}
	brokerRSS = metric{"broker RSS MB", neutral, func(r Result) float64 { return r.ofBrokers(float64(r.BrokerTotal().RSSBytes) / 1e6) }}
	lateness  = metric{"generator lateness p99 ms", neutral, func(r Result) float64 { return millis(r.Lateness).p99 }}

	drainRate     = metric{"backlog drain MB/s", higher, func(r Result) float64 { return measured(r.Drain.MBPerSecond) }}
	drainTime     = metric{"backlog drain seconds", lower, func(r Result) float64 { return measured(r.Drain.completedSeconds()) }}
	deviceWrites  = deviceMetric("device writes/s", func(r Result) float64 { return float64(r.Device.WriteOperations) / r.Seconds })
	amplification = deviceMetric("device bytes written per record byte", Result.amplification)

	headlineMetrics = []metric{throughput, p50, p99, endToEnd, lateness, efficiency, deliveryCost, brokerRSS}

	allMetrics = []metric{
		throughput,
		{"records/s", neutral, func(r Result) float64 { return r.Primary(r.Workload).RecordsPerSecond }},
		{"batches/s", neutral, func(r Result) float64 { return measured(float64(r.Produce.Batches) / r.Seconds) }},
		{"records per batch", neutral, func(r Result) float64 { return float64(r.Produce.Records) / float64(r.Produce.Batches) }},
		p50, p99,
		{"p99.9 ms", neutral, func(r Result) float64 { return millis(r.Produce.Latency).p999 }},
		{"consumed MB/s, all groups", neutral, func(r Result) float64 { return measured(r.Consume.MBPerSecond) }},
		{"end-to-end p50 ms", lower, func(r Result) float64 { return millis(r.Consume.Latency).p50 }},
		endToEnd,
		drainRate, drainTime,
		{"scanned MB/s", neutral, func(r Result) float64 { return measured(r.Scan.MBPerSecond) }},
		{"reads served from memory, %", neutral, Result.memoryReadPercent},
		efficiency, deliveryCost, brokerCPU, brokerRSS,
		{"writes to recycled blocks, %", neutral, func(r Result) float64 { return measured(100 * r.RecycledShare) }},
		{"broker process write MB/s", neutral, func(r Result) float64 { return r.ofBrokers(r.megabytesPerSecond(r.BrokerTotal().DiskWriteBytes)) }},
		{"broker process read MB/s", neutral, func(r Result) float64 { return r.ofBrokers(r.megabytesPerSecond(r.BrokerTotal().DiskReadBytes)) }},
		deviceMetric("device write MB/s", func(r Result) float64 { return r.megabytesPerSecond(r.Device.WriteBytes) }),
		deviceWrites, amplification,
		deviceMetric("device writes per record MB", func(r Result) float64 { return 1e6 * float64(r.Device.WriteOperations) / float64(r.Produce.Bytes) }),
		deviceMetric("device read MB/s", func(r Result) float64 { return measured(r.megabytesPerSecond(r.Device.ReadBytes)) }),
		deviceMetric("device reads/s", func(r Result) float64 { return measured(float64(r.Device.ReadOperations) / r.Seconds) }),
		{"dirty page cache at the end, MB", neutral, func(r Result) float64 { return r.ofBrokers(measured(float64(r.DirtyBytes) / 1e6)) }},
		{"records deleted by retention, with warm-up", neutral, func(r Result) float64 { return measured(float64(r.DeletedRecords)) }},
		{"generator host network MB/s, in + out", neutral, func(r Result) float64 { return measured(r.megabytesPerSecond(r.networkBytes())) }},
		{"generator CPU cores", neutral, func(r Result) float64 { return measured(r.Generator.CPUSeconds / r.Seconds) }},
		{"generator lateness p50 ms", neutral, func(r Result) float64 { return millis(r.Lateness).p50 }},
		lateness,
	}
)
