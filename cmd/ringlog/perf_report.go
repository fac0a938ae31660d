package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"ringlog/perf"
	"ringlog/perf/lab"
)

// printReport writes a report for people.
func printReport(output io.Writer, report perf.Report) {
	fmt.Fprintf(output, "%s%s: %.1f s\n", report.Kind, lab.Qualifier(report.Conditions), report.Seconds)
	if o, ok := report.Parameters.(perf.DeviceOptions); ok { // which knows writes, and no records
		fmt.Fprintf(output, "  setup       fsync %s, writes of %s bytes, %s, %s\n", o.Flush, grouped(float64(o.ChunkBytes)), count(o.Files, "file"), o.History)
		fmt.Fprintf(output, "  throughput  %.1f MB/s, %s writes/s\n", report.MBPerSecond, grouped(report.RequestsPerS))
		fmt.Fprintf(output, "  total       %s bytes in %s writes\n", grouped(float64(report.Bytes)), grouped(float64(report.Requests)))
	} else {
		fmt.Fprintf(output, "  setup       %s\n", describeSetup(report.Setup))
		fmt.Fprintf(output, "  throughput  %s MB/s of %s, %s records/s, %s requests/s\n",
			tenths(report.MBPerSecond), countedBytes(report.Setup), eventRate(report.RecordsPerSecond), eventRate(report.RequestsPerS))
		fmt.Fprintf(output, "  total       %s records, %s bytes in %s requests\n",
			grouped(float64(report.Records)), grouped(float64(report.Bytes)), grouped(float64(report.Requests)))
	}
	if latency := report.AckLatency; latency != nil {
		fmt.Fprintf(output, "  latency     p50 %s, p99 %s, p99.9 %s, max %s\n",
			micros(latency.P50), micros(latency.P99), micros(latency.P999), micros(latency.Max))
	}
	if late := report.Lateness; late != nil {
		fmt.Fprintf(output, "  generator   late by p50 %s, p99 %s (included in latency)\n", micros(late.P50), micros(late.P99))
	}
	if report.Engine != nil {
		printEngine(output, report.Engine)
	}
	if report.Stalls != nil {
		printRunStalls(output, report.Stalls)
	}
	fmt.Fprintf(output, "  CPU         generator %.0f %%", report.CPU.User+report.CPU.System)
	if server := report.CPU.Server; server != nil {
		fmt.Fprintf(output, ", server %.0f %%", server.User+server.System)
	}
	fmt.Fprintf(output, ", others %.0f %% (of one core; there are %d)\n", report.CPU.Foreign, report.Environment.Cores)
	for _, name := range slices.Sorted(maps.Keys(report.Errors)) {
		fmt.Fprintf(output, "  error       %s: %d responses\n", name, report.Errors[name])
	}
	printConditions(output, "  %-12s%s\n", report.Conditions, report.Notes)
}

// countedBytes names what a report's bytes are.
func countedBytes(s perf.Setup) string {
	switch {
	case s.Driver == "native":
		return "uncompressed values"
	case s.Codec == "" || s.Codec == "none":
		return "batches"
	}
	return "compressed batches"
}

func describeDurability(durability perf.Durability, inMemory bool) string {
	if inMemory {
		return lab.InMemoryTerms
	}
	return durabilityLabels[durability]
}

var durabilityLabels = map[perf.Durability]string{perf.Durable: "durable (fsync)", perf.Written: "written (no fsync)", "": "durability unknown"}

// describeSetup leaves out what is unknown, except a producer's durability.
func describeSetup(s perf.Setup) string {
	parts := []string{"driver " + s.Driver}
	add := func(known bool, text string) {
		if known {
			parts = append(parts, text)
		}
	}
	if s.Acks == "none" {
		parts = append(parts, "acks none (not durable)")
	} else if s.Acks != "" {
		parts = append(parts, describeDurability(s.Durability, s.InMemory), "acks "+s.Acks)
	}
	add(s.Codec != "", "codec "+s.Codec)
	add(s.Partitions > 0, count(s.Partitions, "partition"))
	add(s.MissingReplicas > 0, fmt.Sprintf("%d of %d replicas in sync", s.Replicas-s.MissingReplicas, s.Replicas))
	add(s.Replicas > 0 && s.MissingReplicas == 0, count(s.Replicas, "replica"))
	add(s.Connections > 0, count(s.Connections, "connection"))
	add(s.BatchRecords > 0, count(s.BatchRecords, "record")+" per batch")
	return strings.Join(parts, ", ")
}

// tenths prints one decimal, or as many as two significant digits need.
func tenths(number float64) string {
	decimals := 1
	for scaled := number; scaled > 0 && scaled < 1; scaled *= 10 {
		decimals++
	}
	return strconv.FormatFloat(number, 'f', decimals, 64)
}

// eventRate is grouped, with decimals for a low rate.
func eventRate(rate float64) string {
	if rate < 10 {
		return tenths(rate)
	}
	return grouped(rate)
}

// printWindow writes a window as one line.
func printWindow(output io.Writer, window perf.Window) {
	fmt.Fprintf(output, "%s  %.1f s  %s MB/s", window.Started.Add(time.Duration(window.Seconds*float64(time.Second))).Format(time.TimeOnly), window.Seconds, tenths(window.MBPerSecond))
	if latency := window.AckLatency; latency != nil {
		fmt.Fprintf(output, "  p50 %s, p99 %s, p99.9 %s, max %s", micros(latency.P50), micros(latency.P99), micros(latency.P999), micros(latency.Max))
	}
	if server := window.CPU.Server; server != nil {
		fmt.Fprintf(output, "  server %.0f %% CPU, %s bytes resident", server.User+server.System, grouped(float64(window.ServerResidentBytes)))
	}
	for _, name := range slices.Sorted(maps.Keys(window.Errors)) {
		fmt.Fprintf(output, "  %s: %d responses", name, window.Errors[name])
	}
	fmt.Fprintln(output)
}

// micros prints microseconds in a unit that can be read.
func micros(us int64) string {
	return (time.Duration(us) * time.Microsecond).String()
}

// grouped prints a whole number with its thousands apart: 1,234,567.
func grouped(number float64) string {
	digits := strconv.FormatFloat(number, 'f', 0, 64)
	for at := len(digits) - 3; at > 0 && digits[at-1] != '-'; at -= 3 {
		digits = digits[:at] + "," + digits[at:]
	}
	return digits
}
