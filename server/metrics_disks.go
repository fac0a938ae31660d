package server

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"ringlog/engine"
)

// diskSample is one disk with the sums of its shards.
type diskSample struct {
	engine.DiskStatus
	shards engine.Metrics
}

// sampleDisks never waits for the engine.
func (s *Server) sampleDisks() (samples []diskSample) {
	for _, disk := range s.engine.Disks() {
		d := diskSample{disk, s.engine.DiskMetrics(disk.Index)}
		if d.Err != nil { // the last figures would look current
			d.TotalBytes, d.FreeBytes, d.shards.DiskFreeMin, d.Full = 0, 0, 0, false
		}
		samples = append(samples, d)
	}
	return samples
}

var diskMetrics = []struct {
	description *prometheus.Desc
	kind        prometheus.ValueType
	value       func(d *diskSample) float64
}{
	{diskDescription("offline", "Whether the disk has failed or is missing (Kafka: LogDirectoryOffline)."), gauge, func(d *diskSample) float64 { return truth(d.Err != nil) }},
	{diskDescription("full", "Whether the disk rejects appends that need new space."), gauge, func(d *diskSample) float64 { return truth(d.Full) }},
	{diskDescription("size_bytes", "Size of the disk's file system; 0 if it is offline or not measured."), gauge, func(d *diskSample) float64 { return float64(d.TotalBytes) }},
	{diskDescription("free_bytes", "Space on the disk that is available to the broker."), gauge, func(d *diskSample) float64 { return float64(d.FreeBytes) }},
	{diskDescription("free_min_bytes", "Free-space minimum of the disk."), gauge, func(d *diskSample) float64 { return float64(d.shards.DiskFreeMin) }},
	{diskDescription("logs", "Logs on the disk; 0 if it was offline at startup."), gauge, func(d *diskSample) float64 { return float64(d.Logs) }},
	{diskDescription("append_bytes_total", "Bytes appended to the disk's logs."), counter, func(d *diskSample) float64 { return float64(d.shards.AppendBytes) }},
	{diskDescription("written_bytes_total", "Bytes written to the device, including its commit journals."), counter, func(d *diskSample) float64 { return float64(d.shards.DeviceBytes()) }},
	{diskDescription("write_load", "0: the device has bandwidth to spare; 1: batches bypass the journal so that it keeps up; 2: it is saturated, and heavy producers wait."), gauge, func(d *diskSample) float64 { return float64(d.WriteLoad) }},
	{diskDescription("write_capacity_bytes_per_second", "Estimated write bandwidth of the device, from its last saturation; 0 if there was none."), gauge, func(d *diskSample) float64 { return float64(d.WriteCapacity) }},
	{diskDescription("saturated_seconds_total", "Time in which the device was saturated."), counter, func(d *diskSample) float64 { return d.SaturatedFor.Seconds() }},
	{diskDescription("waited_seconds_total", "Time in which client requests waited for the device because it was busy. From a rate of 0.5, the disk is likely the limit."), counter, func(d *diskSample) float64 { return d.WaitedFor.Seconds() }},
	{diskDescription("cold_read_bytes_total", "Bytes served from the disk rather than from memory."), counter, func(d *diskSample) float64 { return float64(d.shards.ColdReadBytes) }},
	{diskDescription("read_errors_total", "Failed reads of the disk."), counter, func(d *diskSample) float64 { return float64(d.shards.ReadErrors) }},
	{diskDescription("oldest_operation_seconds", "Age of the disk's oldest in-flight operation."), gauge, func(d *diskSample) float64 { return d.Pending.Seconds() }},
}

func diskDescription(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(metricNamePrefix+"disk_"+name, help, []string{"disk"}, nil)
}

func diskDescriptions() (list []*prometheus.Desc) {
	for _, m := range diskMetrics {
		list = append(list, m.description)
	}
	return list
}

// collectDisks labels each disk with its path. A path can occur twice, when a disk that is no longer configured was
// recorded under it, and need not be UTF-8: either would fail the whole scrape.
func collectDisks(disks []diskSample, out chan<- prometheus.Metric) {
	used := make(map[string]bool, len(disks))
	for i := range disks {
		label := strings.ToValidUTF8(disks[i].Directory, "?")
		if used[label] {
			label += " " + disks[i].ID.String()
		}
		used[label] = true
		for _, m := range diskMetrics {
			out <- prometheus.MustNewConstMetric(m.description, m.kind, m.value(&disks[i]), label)
		}
	}
}
