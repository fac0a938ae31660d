package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"strings"
	"time"

	"ringlog/internal/base/warmup"
	"ringlog/perf"
	"ringlog/perf/lab"
)

// warm prepares a server for a row, once for each kind of load. A JVM compiles only the code that it has run, so Kafka
// is warmed again for TLS, and with the first row of each stock client or of replication. So is the Java client.
func (e *experiment) warm(ctx context.Context, r row, s system, c *cluster, w lab.Workload) error {
	if e.warmMax == 0 || s.fresh() || s.isDevice() {
		return nil
	}
	once := func(kind string, warm func() error) error {
		if kind += fmt.Sprint(", TLS ", s.usesTLS()); slices.Contains(c.warmedWith, kind) {
			return nil
		}
		_, err := e.alone(ctx, func() (lab.Result, error) { return lab.Result{}, warm() })
		c.warmedWith = append(c.warmedWith, kind)
		return err
	}
	switch r.method { // the code of consumers and bulk producers is not measured
	case workQueue:
		return once("queue", func() error { return e.warmWithReaders(ctx, s, c, w, e.runQueue) })
	case subscribers:
		return once("fan-out", func() error { return e.warmWithReaders(ctx, s, c, w, e.runFanOut) })
	}
	if err := once("small batches", func() error { return e.warmWithSmallBatches(ctx, s, c) }); err != nil {
		return err
	}
	if s.isKafka() && s.durability == perf.Durable {
		if err := once("fsync", func() error { return warmFsync(ctx, s, c) }); err != nil {
			return err
		}
	}
	withRow := func() error { return e.warmWithRow(ctx, r, s, c, w) }
	runsOtherCode := r.method.usesWorkload() && w.Producers > 0 && (w.Protocol != "raw" || w.Replicas > 1)
	switch {
	case r.method == javaProducer && (s.isKafka() || !e.javaClient.warm[s.usesTLS()]):
		return once("java", withRow)
	case s.isKafka() && runsOtherCode:
		return once(w.Protocol, withRow)
	}
	return nil
}

// warmWithReaders repeats a row of workers or subscribers until its rate stops rising.
func (e *experiment) warmWithReaders(ctx context.Context, s system, c *cluster, w lab.Workload, run func(context.Context, system, lab.Workload) (lab.Result, error)) error {
	w.Durability, w.Duration.Duration = s.durability, warmStep(s, c)
	return e.warmUntilFlat(s, c, func() (float64, error) {
		result, err := run(ctx, s, w)
		log.Printf("  warming %s with %s: %v", s.name, w.Name, result.Scan)
		return result.Scan.RecordsPerSecond, err
	})
}

// warmFsync runs the code of a durable topic. The device sets its rate, so there is no trend to wait for.
func warmFsync(ctx context.Context, s system, c *cluster) error {
	w, err := lab.Load("connections", "producers=16", "warm_up=0s", "duration=10s", fmt.Sprint("replicas=", c.nodes))
	if err == nil {
		_, err = lab.Run(ctx, w, c.targetFor(s), func(string) {})
	}
	return err
}

// warmJavaClient warms the row's Kafka, and the client with it, before any system is measured with that client.
func (e *experiment) warmJavaClient(ctx context.Context, r row, w lab.Workload) {
	for _, s := range r.systems {
		if !s.isKafka() {
			continue
		}
		if err := e.ensureCluster(ctx, r, s, w); err != nil {
			log.Printf("%v; the first run of %s will try again", err, s.name)
			e.discardCluster(s.server)
			return
		}
	}
}

// warmWithRow repeats the row's workload. At a fixed rate, it is the broker's efficiency that has to stop rising.
func (e *experiment) warmWithRow(ctx context.Context, r row, s system, c *cluster, w lab.Workload) error {
	w.Durability, w.WarmUp.Duration, w.Duration.Duration = perf.Written, 0, jvmStep(c)
	if w.Rate > 0 { // the cost of starting the clients would hide the trend
		w.WarmUp.Duration = time.Second
	}
	err := e.warmUntilFlat(s, c, func() (_ float64, err error) {
		var result lab.Result
		if r.method == javaProducer {
			result, err = e.runJava(ctx, s, c, w)
		} else {
			result, err = lab.Run(ctx, w, c.targetFor(s), func(string) {})
		}
		cpuSeconds := result.BrokerTotal().CPUSeconds
		log.Printf("  warming %s with %s: %v, %.2f cores", s.name, w.Name, result.Produce, cpuSeconds/result.Seconds)
		if w.Rate > 0 {
			return float64(result.Produce.Records) / cpuSeconds, err
		}
		return result.Produce.RecordsPerSecond, err
	})
	if err == nil && r.method == javaProducer {
		e.javaClient.warm[s.usesTLS()] = true
	}
	return err
}

// tailBytesMax is the size of Ringlog's tail cache with the largest default memory.
const tailBytesMax = 2 << 30

// warmWithSmallBatches produces and consumes until the throughput stops rising.
func (e *experiment) warmWithSmallBatches(ctx context.Context, s system, c *cluster) error {
	set := fmt.Sprintf("batch_bytes=4096 partitions=6 groups=1 durability=written warm_up=0s duration=%v replicas=%d", warmStep(s, c), c.nodes)
	if e.volumes != nil {
		set += " retention_bytes=268435456"
	}
	w, err := lab.Load("bulk", strings.Fields(set)...)
	if err != nil || !s.supports(w) {
		return err
	}
	if s.speaksKafka() && !s.isKafka() && e.volumes == nil && c.nodes == 1 { // no row should pay for the cache's first page faults
		fill := w
		fill.PrefillBytes, fill.Groups = tailBytesMax, 0
		if _, err := lab.Run(ctx, fill, c.targetFor(s), func(string) {}); err != nil {
			return fmt.Errorf("warm %s: %w", s.server, err)
		}
	}
	return e.warmUntilFlat(s, c, func() (float64, error) {
		result, err := lab.Run(ctx, w, c.targetFor(s), func(string) {})
		log.Printf("  warming %s: %v", s.server, result.Produce)
		return result.Produce.RecordsPerSecond, err
	})
}

func warmStep(s system, c *cluster) time.Duration {
	if s.isKafka() {
		return jvmStep(c)
	}
	return time.Second
}

// jvmStep is long, because a JVM pauses between compiler tiers, which short steps would mistake for a plateau.
func jvmStep(c *cluster) time.Duration { return time.Duration(4+2*c.nodes) * time.Second }

// These keep an early plateau from ending the first warm-up of a JVM, and a later one with another load.
const (
	jvmStepsMin      = 10
	jvmLaterStepsMin = 5
)

// warmUntilFlat repeats step until the rate that it returns stops rising.
func (e *experiment) warmUntilFlat(s system, c *cluster, step func() (float64, error)) error {
	var rates []float64
	stepsMin := jvmStepsMin
	if c.warmedWith != nil {
		stepsMin = jvmLaterStepsMin
	}
	for start := time.Now(); time.Since(start) < e.warmMax; {
		rate, err := step()
		if err != nil {
			return fmt.Errorf("warm %s: %w", s.server, err)
		}
		rates = append(rates, rate)
		if c.rising = !warmup.Flat(rates); !c.rising && (!s.isKafka() || len(rates) >= stepsMin) {
			break
		}
	}
	return nil
}

// admits reports whether a warmed system is measured. A peer that is still getting faster would flatter Ringlog.
func (e *experiment) admits(s system, c *cluster) bool {
	switch {
	case !c.rising:
	case strings.HasPrefix(s.server, "ringlog"):
		e.note("%s (nodes: %d) was not warmed until its throughput was flat.", s.server, c.nodes)
	default:
		e.omit("%s is omitted, because its throughput was not flat after %v of warming", s.name, e.warmMax)
		return false
	}
	return true
}
