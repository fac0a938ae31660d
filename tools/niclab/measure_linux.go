package main

import (
	"context"
	"fmt"
	"math"
	"os"
	"runtime"
	"slices"

	"ringlog/internal/bench/lab"
	"ringlog/internal/bench/sizing"
	"ringlog/internal/drill/devcluster"
	"ringlog/internal/testkit/netns"
)

// calibrationGbps keeps the shaper's CPU cost in the calibration runs without limiting them.
const calibrationGbps = 100

// experiment is a running cluster on its network.
type experiment struct {
	network *netns.Network
	target  lab.Target
}

func measureCluster(ctx context.Context, brokers int) (results, error) {
	network, err := netns.New(brokers)
	if err != nil {
		return nil, err
	}
	defer network.Close()
	data, err := os.MkdirTemp(*out, "data")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(data)
	cluster, err := devcluster.New(devcluster.Options{Binary: *binary, Dir: data, Nodes: brokers, BasePort: 9092,
		MemoryBytes: int64(brokers) << 30, Place: network.Place, Settings: []string{"admin-allow-remote=true"}})
	if err != nil {
		return nil, err
	}
	if err := cluster.Start(ctx); err != nil {
		return nil, err
	}
	defer cluster.Kill()
	if err := cluster.AwaitInSync(ctx); err != nil {
		return nil, err
	}
	e := experiment{network, lab.Target{Brokers: cluster.Brokers()}}
	for _, node := range cluster.Nodes {
		e.target.PIDs = append(e.target.PIDs, node.PID)
	}
	return e.sweep(ctx)
}

func (e experiment) sweep(ctx context.Context) (all results, err error) {
	inputs := map[string][]sizing.Assignment{}
	for _, codec := range *codecs {
		if inputs[codec], err = e.calibrate(ctx, codec); err != nil {
			return nil, err
		}
	}
	for _, gbps := range *speeds {
		if err := shape(e.network, gbps); err != nil {
			return all, err
		}
		bits, err := verify(ctx, e.network)
		if err != nil {
			return all, err
		}
		for _, codec := range *codecs {
			for _, readers := range *groups {
				r := result{Gbps: gbps, IperfBits: bits}
				if r.Run, err = e.saturate(ctx, codec, readers); err != nil {
					return all, err
				}
				r.Measured = sustained(r.Run)
				if err := r.predict(inputs[codec]); err != nil {
					return all, err
				}
				fmt.Fprintln(os.Stderr, r.row())
				all = append(all, r)
			}
		}
	}
	return all, nil
}

// calibrate measures the machine without a link limit. Brokers, clients and the
// kernel share its cores and disk, so all CPU time counts and each broker gets a share.
// The disk's speed varies from run to run, so it is the mean.
func (e experiment) calibrate(ctx context.Context, codec string) ([]sizing.Assignment, error) {
	fmt.Fprintf(os.Stderr, "calibrating RF %d, compression %s\n", len(e.target.PIDs), codec)
	if err := shape(e.network, calibrationGbps); err != nil {
		return nil, err
	}
	var runs lab.Runs
	var disk float64
	for i, readers := range []int{0, 0, 3, 0} {
		run, err := e.run(ctx, codec, readers, 0)
		if err != nil {
			return nil, err
		}
		if i == 0 { // warms the brokers' memory
			continue
		}
		var written int64
		for _, broker := range run.Brokers {
			written += broker.DiskWriteBytes
		}
		disk += float64(written) / run.Seconds
		run.Brokers[0].CPUSeconds += run.Generator.CPUSeconds + run.OtherCPUSeconds
		runs = append(runs, run)
	}
	inputs, err := sizing.Calibrate(runs)
	n := float64(len(e.target.PIDs))
	return slices.Concat(inputs, sizing.Assign("machine", map[string]float64{
		"cores": float64(runtime.NumCPU()) / n, "disk_throughput": disk / float64(len(runs)) / n, "replicas": n, "broker_count": n})), err
}

// saturate searches for the highest rate at which consumers keep up. Unthrottled
// producers outrun them, so it bisects between the two rates; it never sees the prediction.
func (e experiment) saturate(ctx context.Context, codec string, readers int) (lab.Result, error) {
	best, err := e.run(ctx, codec, readers, 0)
	high := best.Produce.RecordsPerSecond
	for step := 0; err == nil && step < 3 && high > 1.1*sustained(best); step++ {
		offered := math.Sqrt(high * max(1, sustained(best)))
		var run lab.Result
		run, err = e.run(ctx, codec, readers, offered)
		before := sustained(best)
		if sustained(run) > before {
			best = run
		}
		if sustained(run) < 0.97*offered {
			high = offered
		}
		if math.Abs(sustained(run)-before) < 0.02*before { // producers were not in the way
			break
		}
	}
	return best, err
}

func (e experiment) run(ctx context.Context, codec string, readers int, rate float64) (lab.Result, error) {
	n := len(e.target.PIDs)
	workload, err := lab.Load("bulk", "partitions=6", "producers=6", "depth=8", "compression="+codec, fmt.Sprint("replicas=", n),
		fmt.Sprint("groups=", readers), fmt.Sprint("consumers=", n), fmt.Sprintf("rate=%.0f", rate),
		fmt.Sprint("duration=", *duration), fmt.Sprint("warm_up=", *duration/2))
	if err != nil {
		return lab.Result{}, err
	}
	return lab.Run(ctx, workload, e.target, func(string) {})
}

// sustained is the record rate that producers and the average group both reached.
func sustained(run lab.Result) float64 {
	if run.Workload.Groups == 0 {
		return run.Produce.RecordsPerSecond
	}
	return min(run.Produce.RecordsPerSecond, run.Consume.RecordsPerSecond/float64(run.Workload.Groups))
}

func busyCores(run lab.Result) float64 {
	seconds := run.Generator.CPUSeconds + run.OtherCPUSeconds
	for _, broker := range run.Brokers {
		seconds += broker.CPUSeconds
	}
	return seconds / run.Seconds
}
