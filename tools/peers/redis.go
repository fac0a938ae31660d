package main

// Redis and examples/redis are measured alike, with Redis's own programs. redis-benchmark stops after a number of
// requests, not after a time, so the calls of the warm-up find the rate that gives the measured call its length.

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"ringlog/perf"
	"ringlog/perf/lab"
)

const (
	redisExample = "examples/redis"
	// redisStream receives the entries of all runs.
	redisStream = "peers"
	// redisFirstRate is the guess for the first call of a run, in entries per second.
	redisFirstRate = 2000
	// redisGrace is how long a call may exceed ten times its predicted length.
	redisGrace = time.Minute
)

// redisSettings fsync before each reply, and turn off the snapshots and rewrites that would compete with that.
var redisSettings = []string{"--appendonly", "yes", "--appendfsync", "always", "--save", "", "--auto-aof-rewrite-percentage", "0"}

func startRedis(ctx context.Context, c *cluster) error {
	version, err := output(exec.CommandContext(ctx, "redis-server", "--version"))
	if err != nil {
		return err
	}
	c.version, _, _ = strings.Cut(version, " sha=")
	dataDir := filepath.Join(c.dir, "data")
	if err := cmp.Or(c.placeOnVolume(0, dataDir), os.MkdirAll(dataDir, 0o755)); err != nil {
		return err
	}
	return c.spawnRedis(ctx, "redis-server", append([]string{"--bind", "127.0.0.1", "--port", fmt.Sprint(c.port), "--dir", dataDir}, redisSettings...))
}

func startRedisExample(ctx context.Context, c *cluster) error {
	program, arguments, err := c.exampleCommand(redisExample)
	if err != nil {
		return err
	}
	return c.spawnRedis(ctx, program, arguments)
}

// spawnRedis starts a server that speaks the Redis protocol on the cluster's first port, and waits until it stores an entry.
func (c *cluster) spawnRedis(ctx context.Context, program string, arguments []string) error {
	if _, err := exec.LookPath("redis-cli"); err != nil {
		return err
	}
	if err := c.spawn(c.log, program, arguments...); err != nil {
		return err
	}
	return lab.Retry(ctx, func(ctx context.Context) error {
		_, err := c.callRedis(ctx, "redis-cli", "-e", "XADD", redisStream, "*", "value", "first")
		return err
	})
}

// callRedis runs one of Redis's clients against the cluster.
func (c *cluster) callRedis(ctx context.Context, program string, arguments ...string) (string, error) {
	host, port, _ := net.SplitHostPort(c.address(0)) // address has a port
	return output(exec.CommandContext(ctx, program, append([]string{"-h", host, "-p", port}, arguments...)...))
}

func (c *cluster) redisStreamLength(ctx context.Context) (int64, error) {
	text, err := c.callRedis(ctx, "redis-cli", "-e", "XLEN", redisStream)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(text, 10, 64)
}

// runRedisBenchmark is lab.Run with redis-benchmark as the client. Each producer is a connection, and depth is its pipeline.
func (c *cluster) runRedisBenchmark(ctx context.Context, s system, w lab.Workload) (lab.Result, error) {
	result := lab.Result{Label: s.name, Workload: w, Congestion: perf.CurrentEnvironment().Congestion}
	result.Workload.Protocol = "redis"
	rate := float64(redisFirstRate)
	for began := time.Now(); time.Since(began) < w.WarmUp.Duration; {
		sample, err := c.addEntries(ctx, w, rate, w.WarmUp.Duration/2)
		if err != nil {
			return result, err
		}
		rate = sample.Produce.RecordsPerSecond
	}
	result.Started = time.Now()
	machine := perf.StartCPUMeter(0)
	sample, err := c.addEntries(ctx, w, rate, w.Duration.Duration)
	result.Sample, result.Notes = sample, machine.Stop().Warnings()
	return result, err
}

// addEntries sends as many XADD commands as take length at rate. It fails unless the stream grew by that many.
func (c *cluster) addEntries(ctx context.Context, w lab.Workload, rate float64, length time.Duration) (lab.Sample, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*length+redisGrace)
	defer cancel()
	inFlight := int64(w.Producers * w.Depth)
	entries := inFlight * (1 + int64(rate*length.Seconds())/inFlight)
	before, err := c.redisStreamLength(ctx)
	if err != nil {
		return lab.Sample{}, err
	}
	usage := lab.WatchProcesses(c.target.PIDs)
	text, err := c.callRedis(ctx, "redis-benchmark", "-c", fmt.Sprint(w.Producers), "-P", fmt.Sprint(w.Depth), "-n", fmt.Sprint(entries), "--csv",
		"XADD", redisStream, "*", "value", strings.Repeat("x", w.RecordBytes))
	if err != nil {
		return lab.Sample{}, err
	}
	sample, parseErr := parseRedisBenchmark(text, entries, int64(w.RecordBytes))
	sample.Brokers = usage()
	after, err := c.redisStreamLength(ctx)
	if err == nil && after-before < entries {
		err = fmt.Errorf("the stream grew by %d of %d entries", after-before, entries)
	}
	return sample, errors.Join(parseErr, err)
}

// parseRedisBenchmark reads the header and the line of --csv, which may follow warnings.
func parseRedisBenchmark(text string, entries, entryBytes int64) (lab.Sample, error) {
	table, err := csv.NewReader(strings.NewReader(text[max(0, strings.Index(text, `"test",`)):])).ReadAll()
	values := map[string]float64{}
	if err == nil && len(table) == 2 {
		for i, name := range table[0] {
			values[name], _ = strconv.ParseFloat(table[1][i], 64) // the first column is the command
		}
	}
	rate := values["rps"]
	if !(rate > 0) || math.IsInf(rate, 0) || values["p99_latency_ms"] == 0 {
		return lab.Sample{}, fmt.Errorf("redis-benchmark reported no rate and latencies: %s", text)
	}
	micros := func(name string) int64 { return int64(1000 * values[name+"_latency_ms"]) }
	return sampleOf(entries, entryBytes, rate, perf.Latency{P50: micros("p50"), P99: micros("p99"), Max: micros("max")}), nil
}
