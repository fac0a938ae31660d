package main

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"time"

	"ringlog/internal/bench/lab"
	"ringlog/internal/drill/devcluster"
	"ringlog/internal/testkit/netns"
)

const (
	// calibrationGbps keeps the shaper's CPU cost in the calibration runs without limiting them.
	calibrationGbps = 100
	// The producers together keep windowBytes in flight, or what the link carries in windowSeconds if that is less.
	producers     = 6
	windowBytes   = 24 << 20
	windowSeconds = 0.05
)

// experiment is a running cluster on its network.
type experiment struct {
	network    *netns.Network
	target     lab.Target
	congestion congestion
}

// measureCluster starts new brokers, because replication links keep the congestion control that they were opened with.
func measureCluster(ctx context.Context, brokers int, control congestion) (results, error) {
	network, err := netns.New(brokers)
	if err != nil {
		return nil, err
	}
	defer network.Close()
	if err := network.SetCongestion(control.sides()); err != nil {
		return nil, err
	}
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
	e := experiment{network, lab.Target{Brokers: cluster.Brokers()}, control}
	for _, node := range cluster.Nodes {
		e.target.PIDs = append(e.target.PIDs, node.PID)
	}
	return e.sweep(ctx)
}

// sweep alternates calibration and measurement, so that both see the same drift of the machine.
func (e experiment) sweep(ctx context.Context) (all results, err error) {
	calibration := map[string]lab.Runs{}
	for _, codec := range *codecs {
		if _, err := e.run(ctx, load{gbps: calibrationGbps, codec: codec}); err != nil { // warms the brokers' memory
			return nil, err
		}
	}
	for round := range *rounds {
		fmt.Fprintf(os.Stderr, "RF %d, %s, round %d of %d\n", len(e.target.PIDs), e.congestion, round+1, *rounds)
		if err := e.calibrate(ctx, calibration); err != nil {
			return nil, err
		}
		measured, err := e.measure(ctx)
		if err != nil {
			return nil, err
		}
		if round == 0 {
			all = measured
			continue
		}
		for i := range all {
			all[i].Rounds = append(all[i].Rounds, measured[i].Rounds...)
		}
	}
	for i := range all {
		if err := all[i].predict(calibration[all[i].workload().Compression]); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// calibrate adds runs without a link limit, by codec.
func (e experiment) calibrate(ctx context.Context, runs map[string]lab.Runs) error {
	if err := shape(e.network, calibrationGbps); err != nil {
		return err
	}
	for _, codec := range *codecs {
		for _, readers := range []int{0, 3} {
			run, err := e.run(ctx, load{gbps: calibrationGbps, codec: codec, groups: readers})
			if err != nil {
				return err
			}
			runs[codec] = append(runs[codec], run)
		}
	}
	return nil
}

// measure runs every row once.
func (e experiment) measure(ctx context.Context) (all results, err error) {
	for _, gbps := range *speeds {
		if err := shape(e.network, gbps); err != nil {
			return nil, err
		}
		bits, err := verify(ctx, e.network)
		if err != nil {
			return nil, err
		}
		for _, codec := range *codecs {
			for _, readers := range *groups {
				run, tcp, err := e.search(ctx, load{gbps: gbps, codec: codec, groups: readers})
				if err != nil {
					return nil, err
				}
				r := result{Gbps: gbps, Congestion: e.congestion, Rounds: []round{{bits, run, tcp}}}
				fmt.Fprintf(os.Stderr, "  %s: %.0f MB/s\n", r.name(), r.megabytes(sustained(run)))
				all = append(all, r)
			}
		}
	}
	return all, nil
}

// search returns the best run of a load and its TCP statistics.
func (e experiment) search(ctx context.Context, l load) (lab.Result, []tcpStats, error) {
	var latest []tcpStats
	e.target.Observe = func(ctx context.Context, period time.Duration) (err error) {
		latest, err = e.observeTCP(ctx, period)
		return err
	}
	byStart := map[time.Time][]tcpStats{}
	best, err := lab.Saturate(func(rate float64) (lab.Result, error) {
		l.rate = rate
		run, err := e.run(ctx, l)
		byStart[run.Started] = latest
		return run, err
	})
	return best, byStart[best.Started], err
}

// load is the traffic of one run. A rate of 0 is unlimited.
type load struct {
	gbps   float64
	codec  string
	groups int
	rate   float64
}

// depth returns the requests in flight per producer. Too few make the generator the limit.
func (l load) depth() int {
	window := min(windowBytes, l.gbps*1e9/8*windowSeconds)
	if l.codec != "none" { // batches are filled before compression, which halves them
		window *= 2
	}
	return max(8, int(window/producers/(64<<10)))
}

func (e experiment) run(ctx context.Context, l load) (lab.Result, error) {
	n := len(e.target.PIDs)
	// Without retention every run writes to new blocks, however long it is.
	workload, err := lab.Load("bulk", "partitions=6", fmt.Sprint("producers=", producers), fmt.Sprint("depth=", l.depth()),
		"retention_bytes=0", "compression="+l.codec, fmt.Sprint("replicas=", n), fmt.Sprint("groups=", l.groups), fmt.Sprint("consumers=", n),
		fmt.Sprintf("rate=%.0f", l.rate), fmt.Sprint("duration=", *duration), fmt.Sprint("warm_up=", *duration/2))
	if err != nil {
		return lab.Result{}, err
	}
	syscall.Sync() // the previous topic's deletion must not count against this run
	return lab.Run(ctx, workload, e.target, func(string) {})
}

// sustained is the record rate that producers and the average group both reached.
func sustained(run lab.Result) float64 {
	if run.Workload.Groups == 0 {
		return run.Produce.RecordsPerSecond
	}
	return min(run.Produce.RecordsPerSecond, run.Consume.RecordsPerSecond/float64(run.Workload.Groups))
}
