// Package calibrate derives inputs of the capacity planner from benchmark results. It is separate from package sizing,
// which the broker links, because it imports the load generators.
package calibrate

import (
	"cmp"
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
	var runs lab.Runs
	var disk diskEvidence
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
		switch err := lab.DecodeReport(path, text, &report); {
		case err != nil:
			return nil, err
		case report.Kind == "run" && len(report.Runs) > 0:
			if err := report.Runs.Check(path, text); err != nil {
				return nil, err
			}
			runs = append(runs, report.Runs...)
		case report.Kind == scale.Kind:
			var sweep scale.Report
			if err := lab.DecodeReport(path, text, &sweep); err != nil {
				return nil, err
			}
			fastest, err := sweeps.add(sweep)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			runs = append(runs, judgedRuns(fastest)...)
		case report.Kind == "produce":
			runs = append(runs, report.Parameters.result(report.Report))
		case report.Kind == "device" && report.MBPerSecond > 0:
			disk.addDevice(path, report.MBPerSecond*1e6, report.Parameters.ChunkBytes)
		case report.Kind == "bare" && report.MBPerSecond > 0:
			disk.add(report.Parameters.result(report.Report))
		default:
			return nil, fmt.Errorf("%s has no result of ringlog perf run, scale, produce, device or bare", path)
		}
	}
	if len(runs) == 0 {
		return disk.inputs(), nil
	}
	measured, err := fromRuns(runs, disk)
	return append(measured, sweeps.inputs()...), err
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

// FromRuns derives record overhead, compression, write amplification, disk throughput and
// CPU cost from runs, the last two with their spread. Inputs that the runs do not determine keep their defaults.
func FromRuns(runs lab.Runs) ([]sizing.Assignment, error) { return fromRuns(runs, diskEvidence{}) }

func fromRuns(runs lab.Runs, disk diskEvidence) ([]sizing.Assignment, error) {
	var records, payload float64
	var encoded struct{ records, payload, batches float64 } // of the runs that know their batch sizes
	var noFsync bool
	var costs []flows
	values, assumed := map[string]float64{}, map[string]float64{}
	for _, run := range runs {
		produced := float64(run.Produce.BatchBytes)
		if run.Error != "" || produced <= 0 || run.Seconds <= 0 {
			continue
		}
		if run.Workload.Compression != runs[0].Workload.Compression {
			return nil, errors.New("the measured runs use different codecs: give only those that match the workload")
		}
		records, payload = records+float64(run.Produce.Records), payload+float64(run.Produce.Bytes)
		if countsOnlyValues := run.Workload.Protocol == "native" && run.Produce.BatchBytes == run.Produce.Bytes; !countsOnlyValues {
			encoded.records += float64(run.Produce.Records)
			encoded.payload += float64(run.Produce.Bytes)
			encoded.batches += produced
		}
		noFsync = noFsync || !run.Workload.AwaitsFsync()
		if n := len(run.Brokers); n > 0 && n < run.Workload.Replicas {
			return nil, fmt.Errorf("run %q covers %d of at least %d brokers: give every --server-pid", run.Workload.Name, n, run.Workload.Replicas)
		}
		copies := float64(run.Workload.Replicas)
		consumed := float64(run.Consume.BatchBytes + run.Scan.BatchBytes)
		disk.add(run)
		if cpu := run.BrokerTotal().CPUSeconds; cpu > 0 {
			costs = append(costs, flows{produced / 1e9 / cpu, produced * (copies - 1) / 1e9 / cpu, consumed / 1e9 / cpu})
		}
	}
	if records == 0 {
		return nil, errors.New("no measured run produced records")
	}
	values["record_bytes"] = payload / records
	if encoded.records > 0 {
		values["compression"] = max(1, encoded.payload/encoded.batches)
		values["record_overhead"] = max(0, encoded.batches-encoded.payload) / encoded.records
	}
	if len(costs) > 0 {
		cost := fit(costs)
		for i, name := range []string{"cpu_produce", "cpu_replicate", "cpu_consume"} {
			if slices.ContainsFunc(costs, func(run flows) bool { return run[i] > 0 }) {
				values[name] = cost[i]
			} else {
				assumed[name] = cost[i]
			}
		}
		values["cpu_spread"] = costSpread(costs, cost)
	}
	unmeasured := sizing.Origin{Basis: sizing.Assumed}
	if len(costs) == 0 && disk.others[lab.LimitBrokerCPU] > 0 {
		assumed["cpu_produce"] = 0
		unmeasured.Finding = "The count ignores broker CPU, which limited a run: measure again with --server-pid."
	}
	inputs := slices.Concat(sizing.Assign("measured", values), unmeasured.Assign("measured", assumed), disk.inputs())
	for i := range inputs {
		inputs[i].NoFsync = noFsync && inputs[i].Source == "measured"
	}
	return inputs, nil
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
