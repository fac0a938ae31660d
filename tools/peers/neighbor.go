package main

import (
	"context"
	"errors"
	"sync"
	"time"

	"ringlog/perf/lab"
)

// neighborMargin is how much longer the neighbor runs, because the two loads do not start at the same moment.
const neighborMargin = 3 * time.Second

// runWithNeighbor measures a workload while an unpaced producer of 1 MB batches writes to another topic with the same durability.
func (e *experiment) runWithNeighbor(ctx context.Context, w lab.Workload, target lab.Target, title string) (lab.Result, error) {
	bulk, err := lab.Load("bulk", "batch_bytes=1000000", "producers=4", "retention_bytes=0")
	if err != nil {
		return lab.Result{Label: target.Label, Workload: w}, err
	}
	bulk.Durability, bulk.WarmUp, bulk.Duration.Duration = w.Durability, w.WarmUp, w.Duration.Duration+neighborMargin
	var neighbor lab.Result
	var neighborErr error
	var running sync.WaitGroup
	running.Go(func() { neighbor, neighborErr = lab.Run(ctx, bulk, target, func(string) {}) })
	result, err := lab.Run(ctx, w, target, progress(title))
	running.Wait()
	result.Brokers = nil // nearly all of their CPU time is the neighbor's
	e.observed = map[string]float64{"neighbor MB/s": neighbor.Produce.MBPerSecond}
	return result, errors.Join(err, neighborErr)
}
