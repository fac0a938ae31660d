package calibrate

// Every kind of report becomes named runs, each with its conditions.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ringlog/admin/sizing"
	"ringlog/internal/base/textfile"
	"ringlog/perf"
	"ringlog/perf/lab"
	"ringlog/perf/scale"
)

// FromReports calibrates from the JSON reports of ringlog perf run, nic, scale, produce, device and bare.
// It adds a remark for each condition, and for each figure that it does not use.
func FromReports(paths []string) ([]sizing.Assignment, error) {
	c := newCalibration()
	for _, path := range paths {
		if err := c.read(path); err != nil {
			return nil, err
		}
	}
	return c.inputs()
}

func (c *calibration) read(path string) error {
	text, err := textfile.Read(path, 1<<30)
	if err != nil {
		return err
	}
	var report struct {
		perf.Report
		Parameters produceParameters `json:"parameters"`
		Runs       lab.Runs          `json:"runs"`
		Error      string            `json:"error"`
	}
	if err := lab.DecodeReport(path, text, &report); err != nil {
		return err
	}
	single := report.Parameters.result(report.Report)
	single.Error = cmp.Or(report.Error, single.Error)
	switch report.Kind {
	case "run":
		if err := report.Runs.Check(path, text); err != nil {
			return err
		}
		for i, run := range report.Runs {
			c.add(runName(path, i, len(report.Runs)), run)
		}
	case "nic":
		return c.readNIC(path, text)
	case scale.Kind:
		return c.readSweep(path, text)
	case "produce":
		c.add(path, single)
	case "bare":
		c.cpu.withoutBroker = append(c.cpu.withoutBroker, path)
		if c.usable(path, single) {
			c.disk.add(path, single)
		}
	case "device":
		c.cpu.withoutBroker = append(c.cpu.withoutBroker, path)
		single.Seconds, single.Produce.BatchBytes = 1, int64(report.MBPerSecond*1e6)
		if c.usable(path, single) {
			c.disk.addDevice(path, report.Report, report.Parameters.ChunkBytes)
		}
	default:
		return fmt.Errorf("%s has no result of ringlog perf run, nic, scale, produce, device or bare: its kind is %q", path, report.Kind)
	}
	return nil
}

// runName numbers the runs of a file from 1, if it has several.
func runName(path string, index, count int) string {
	if count == 1 {
		return path
	}
	return fmt.Sprintf("%s #%d", path, index+1)
}

type produceParameters struct {
	RecordBytes int64   `json:"record_bytes"`
	Rate        float64 `json:"rate"`
	Codec       string  `json:"codec"`
	Replicas    int     `json:"replication_factor"`
	ChunkBytes  int     `json:"chunk_bytes"` // of perf device
}

// result converts a report of perf produce, which observes at most one broker.
func (p produceParameters) result(report perf.Report) (run lab.Result) {
	run.Conditions = report.Conditions
	if len(report.Errors) > 0 {
		run.Error = "the broker returned " + strings.Join(slices.Sorted(maps.Keys(report.Errors)), ", ")
	}
	p.Replicas = cmp.Or(report.Setup.Replicas, p.Replicas) // the topic overrules the flag
	run.Workload = lab.Workload{Name: report.Kind, Rate: p.Rate, Compression: p.Codec, Replicas: max(1, p.Replicas)}
	run.Workload.Protocol, run.Workload.Durability = report.Setup.Driver, report.Setup.Durability
	if report.Setup.Acks != "none" {
		run.Workload.Acks.Code = -1
	}
	run.Seconds, run.Produce.RecordsPerSecond = report.Seconds, report.RecordsPerSecond
	run.Produce.Totals = lab.Totals{Records: report.Records, Bytes: report.Records * p.RecordBytes, BatchBytes: report.Bytes}
	var broker lab.Usage
	if cpu := report.CPU.Server; cpu != nil {
		broker.CPUSeconds = (cpu.User + cpu.System) / 100 * report.Seconds
	}
	if report.Engine != nil { // journaled bytes are written twice
		broker.DiskWriteBytes = int64(float64(report.Bytes) * (1 + report.Engine.JournalByteShare))
	}
	if p.Replicas <= 1 {
		run.Brokers = []lab.Usage{broker}
	}
	return run
}
