// Package calibrate derives inputs of the capacity planner from benchmark results. It is separate from package sizing,
// which the broker links, because it imports the load generators.
package calibrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"

	"ringlog/internal/base/textfile"
	"ringlog/internal/bench/lab"
	"ringlog/internal/bench/scale"
	"ringlog/internal/bench/sizing"
	"ringlog/perf"
)

// FromReports calibrates from the JSON reports of ringlog perf run, scale, produce, device and bare.
func FromReports(paths []string) ([]sizing.Assignment, error) {
	var runs, costOnly lab.Runs
	var speeds []diskRun
	var source string
	var sweeps sweeps
	for _, path := range paths {
		text, err := textfile.Read(path, 1<<30)
		if err != nil {
			return nil, err
		}
		var report struct {
			perf.Report
			Parameters produceParameters `json:"parameters"`
			Runs       lab.Runs          `json:"runs"`
		}
		switch err := json.Unmarshal(text, &report); {
		case err != nil:
			return nil, fmt.Errorf("%s is not a JSON report of ringlog perf: %w", path, err)
		case report.Kind == "run" && len(report.Runs) > 0:
			runs = append(runs, report.Runs...)
		case report.Kind == scale.Kind:
			fastest, err := sweeps.add(text)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			if fastest.Limit.IsDisk() {
				runs = append(runs, fastest.Runs()...)
			} else {
				costOnly = append(costOnly, fastest.Runs()...)
			}
		case report.Kind == "produce":
			runs = append(runs, report.Parameters.result(report.Report))
		case report.Kind == "device", report.Kind == "bare":
			speeds, source = append(speeds, diskRun{written: report.MBPerSecond * 1e6}), path
		default:
			return nil, fmt.Errorf("%s has no result of ringlog perf run, scale, produce, device or bare", path)
		}
	}
	var device []sizing.Assignment
	if len(speeds) > 0 {
		speed, _, spread := fitDisk(speeds)
		device = sizing.Assign(source, map[string]float64{"disk_throughput": speed, "disk_spread": spread})
	}
	if len(runs)+len(costOnly) == 0 {
		return device, nil
	}
	measured, err := fromRuns(runs, costOnly)
	return slices.Concat(measured, sweeps.inputs(), device), err
}

type produceParameters struct {
	RecordBytes int64   `json:"record_bytes"`
	Rate        float64 `json:"rate"`
	Codec       string  `json:"codec"`
	Replicas    int     `json:"replication_factor"`
}

// result converts a report of perf produce, which observes at most one broker.
func (p produceParameters) result(report perf.Report) (run lab.Result) {
	run.Workload = lab.Workload{Name: report.Kind, Rate: p.Rate, Compression: p.Codec, Replicas: max(1, p.Replicas)}
	run.Seconds = report.Seconds
	run.Produce.Totals = lab.Totals{Records: report.Records, Bytes: report.Records * p.RecordBytes, BatchBytes: report.Bytes}
	var broker lab.Usage
	if cpu := report.CPU.Server; cpu != nil {
		broker.CPUSeconds = cpu.User + cpu.System
	}
	if report.Engine != nil { // journaled bytes are written twice
		broker.DiskWriteBytes = int64(float64(report.Bytes) * (1 + report.Engine.JournalByteShare))
	}
	if p.Replicas <= 1 {
		run.Brokers = []lab.Usage{broker}
	}
	return run
}

// FromRuns derives record overhead, compression, write amplification, disk throughput and
// CPU cost from runs, the last two with their spread. Inputs that the runs do not determine keep their defaults.
func FromRuns(runs lab.Runs) ([]sizing.Assignment, error) { return fromRuns(runs, nil) }

// fromRuns takes the disk's speed from diskRuns only, and the other inputs from all runs.
func fromRuns(diskRuns, costOnly lab.Runs) ([]sizing.Assignment, error) {
	runs := slices.Concat(diskRuns, costOnly)
	var records, payload, batches, stored, written float64
	var costs []flows
	var speeds []diskRun
	values := map[string]float64{}
	for i, run := range runs {
		produced := float64(run.Produce.BatchBytes)
		if run.Error != "" || produced <= 0 || run.Seconds <= 0 {
			continue
		}
		if run.Workload.Compression != runs[0].Workload.Compression {
			return nil, errors.New("the measured runs use different codecs: give only those that match the workload")
		}
		records, payload, batches = records+float64(run.Produce.Records), payload+float64(run.Produce.Bytes), batches+produced
		var cpu, disk float64
		for _, broker := range run.Brokers {
			cpu, disk = cpu+broker.CPUSeconds, disk+float64(broker.DiskWriteBytes)
		}
		if n := len(run.Brokers); n > 0 && n < run.Workload.Replicas {
			return nil, fmt.Errorf("run %q covers %d of at least %d brokers: give every --server-pid", run.Workload.Name, n, run.Workload.Replicas)
		}
		copies := float64(run.Workload.Replicas)
		if disk > 0 {
			stored, written = stored+produced*copies, written+disk
			values["write_amplification"] = max(1, written/stored)
		}
		consumed := float64(run.Consume.BatchBytes + run.Scan.BatchBytes)
		if i < len(diskRuns) && run.Workload.Rate == 0 && run.Seconds >= 1 { // a throttled or very short run does not show the disk's speed
			speeds = append(speeds, diskRun{max(disk, produced) / run.Seconds, consumed / run.Seconds})
		}
		if cpu > 0 {
			costs = append(costs, flows{produced / 1e9 / cpu, produced * (copies - 1) / 1e9 / cpu, consumed / 1e9 / cpu})
		}
	}
	if records == 0 {
		return nil, errors.New("no measured run produced records")
	}
	values["record_bytes"], values["compression"] = payload/records, max(1, payload/batches)
	values["record_overhead"] = max(0, batches-payload) / records
	if len(costs) > 0 {
		cost := fit(costs)
		values["cpu_produce"], values["cpu_replicate"], values["cpu_consume"] = cost[0], cost[1], cost[2]
		values["cpu_spread"] = costSpread(costs, cost)
	}
	if len(speeds) > 0 {
		values["disk_throughput"], values["read_interference"], values["disk_spread"] = fitDisk(speeds)
	}
	return sizing.Assign("measured", values), nil
}

// flows has one value each for producing, replicating and consuming.
type flows [3]float64

// fit returns the non-negative CPU seconds per GB that best explain runs, given as GB per CPU
// second. It is a least-squares fit by projected gradient descent from equal costs, so that
// flows the runs cannot tell apart, or do not contain, keep the average cost.
func fit(runs []flows) flows {
	var sum, norm float64
	for _, run := range runs {
		for _, gb := range run {
			sum, norm = sum+gb, norm+gb*gb
		}
	}
	average := float64(len(runs)) / sum
	cost := flows{average, average, average}
	for range 5000 {
		next := cost
		for _, run := range runs {
			residual := 1 - run[0]*cost[0] - run[1]*cost[1] - run[2]*cost[2]
			for i, gb := range run {
				next[i] += residual * gb / norm
			}
		}
		for i := range cost {
			cost[i] = math.Max(0, next[i])
		}
	}
	return cost
}
