package main

import (
	"context"
	"fmt"
	"log"
	"strings"
	"time"

	"ringlog/internal/base/warmup"
	"ringlog/internal/bench/lab"
)

// warm produces and consumes small batches until the throughput stops rising.
func (e *experiment) warm(ctx context.Context, s system, c *cluster) error {
	set := fmt.Sprintf("batch_bytes=4096 partitions=6 groups=1 durability=written warm_up=0s duration=%v replicas=%d", warmStep(s, c), c.nodes)
	if e.volumes != nil {
		set += " retention_bytes=268435456"
		if s.isKafka() { // the JVM must also compile what idempotent producers and groups use
			set += " producers=8 keys=1000000 depth=64"
		}
	}
	w, err := lab.Load("bulk", strings.Fields(set)...)
	if err != nil || !s.supports(w) || s.fresh() {
		return err
	}
	return e.warmUntilFlat(s, c, func() (float64, error) {
		step := w
		if e.pacesWarming(s, c) {
			step.Rate = jvmPacedRate / float64(c.nodes)
		}
		result, err := lab.Run(ctx, step, c.target, func(string) {})
		log.Printf("  warming %s: %v", s.server, result.Produce)
		return result.Produce.RecordsPerSecond, err
	})
}

func warmStep(s system, c *cluster) time.Duration {
	// A JVM pauses between compiler tiers, which short steps would mistake for a plateau.
	if s.isKafka() {
		return time.Duration(4+2*c.nodes) * time.Second
	}
	return time.Second
}

// Under the full load of stock clients a JVM's compiler gets little CPU, so warming begins at a low rate.
const (
	jvmPacedTime = 35 * time.Second
	jvmPacedRate = 1500 // records per second
)

func (e *experiment) pacesWarming(s system, c *cluster) bool {
	return e.volumes != nil && s.isKafka() && c.warmed < jvmPacedTime
}

// jvmStepsMin keeps an early plateau from ending the warm-up of a JVM.
const jvmStepsMin = 10

// warmUntilFlat repeats step until the rate that it returns stops rising.
func (e *experiment) warmUntilFlat(s system, c *cluster, step func() (float64, error)) error {
	var rates []float64
	for start := time.Now(); time.Since(start) < e.warmMax; {
		paced := e.pacesWarming(s, c)
		rate, err := step()
		if err != nil {
			return fmt.Errorf("warm %s: %w", s.server, err)
		}
		rates, c.warmed = append(rates, rate), time.Since(start).Round(time.Second)
		if c.rising = paced || !warmup.Flat(rates); !c.rising && (!s.isKafka() || len(rates) >= jvmStepsMin) {
			break
		}
	}
	return nil
}

// admits reports whether a warmed system is measured. A peer that is still getting faster would flatter Ringlog.
// On a volume it gets a note instead, because the table shows whether it reached the limit.
func (e *experiment) admits(s system, c *cluster) bool {
	if e.volumes != nil && s.isKafka() {
		e.note("%s (nodes: %d) was warmed for %v.", s.server, c.nodes, c.warmed)
	}
	switch {
	case !c.rising:
	case strings.HasPrefix(s.server, "ringlog") || e.volumes != nil:
		e.note("%s (nodes: %d) was not warmed until its throughput was flat.", s.server, c.nodes)
	default:
		e.omit("%s is omitted, because its throughput was not flat after %v of warming", s.name, e.warmMax)
		return false
	}
	return true
}
