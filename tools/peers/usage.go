package main

import (
	"context"
	"strings"

	"ringlog/internal/bench/lab"
	"ringlog/perf"
)

// addUsage records what a run cost its brokers.
func (e *experiment) addUsage(r lab.Result) {
	name, used := r.Workload.Name+", "+r.Label, r.BrokerTotal()
	e.add(name+", broker CPU cores", used.CPUSeconds/r.Seconds)
	e.add(name+", broker page faults/s", float64(used.PageFaults)/r.Seconds)
}

// fsyncCounts are totals from the metrics of a single Ringlog broker. The fsyncs are those of the journal and of segments.
type fsyncCounts struct{ requests, bytes, fsyncs, seconds float64 }

func (c *cluster) fsyncCounts(ctx context.Context) (fsyncCounts, error) {
	v, err := c.metrics(ctx, `kafka_requests_total{api="Produce"}`, "engine_append_bytes_total",
		"engine_journal_flush_seconds_count", "engine_segment_flush_seconds_count", "engine_journal_flush_seconds_sum", "engine_segment_flush_seconds_sum")
	if err != nil {
		return fsyncCounts{}, err
	}
	return fsyncCounts{v[0], v[1], v[2] + v[3], v[4] + v[5]}, nil
}

// withFsyncs records how a durable Ringlog broker grouped the Java producer's requests during run, including its warm-up.
func (e *experiment) withFsyncs(ctx context.Context, s system, c *cluster, run func() (lab.Result, error)) (lab.Result, error) {
	if s.durability != perf.Durable || !strings.HasPrefix(s.server, "ringlog") || c.nodes > 1 {
		return run()
	}
	before, beforeErr := c.fsyncCounts(ctx)
	result, err := run()
	after, afterErr := c.fsyncCounts(ctx)
	switch {
	case err != nil:
	case beforeErr != nil || afterErr != nil:
		e.warn(s.name + " did not report its fsyncs")
	default:
		e.addFsyncs(result.Workload.Name+", fsyncs of "+s.name, before, after)
	}
	return result, err
}

func (e *experiment) addFsyncs(name string, before, after fsyncCounts) {
	requests, fsyncs := after.requests-before.requests, after.fsyncs-before.fsyncs
	meanSeconds, requestBytes := (after.seconds-before.seconds)/fsyncs, (after.bytes-before.bytes)/requests
	e.add(name+", requests per fsync", requests/fsyncs)
	e.add(name+", mean fsync ms", 1000*meanSeconds)
	e.add(name+", MB/s at five requests per fsync", javaInFlight*requestBytes/meanSeconds/1e6)
}
