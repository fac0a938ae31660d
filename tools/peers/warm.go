package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"strings"
	"time"

	"ringlog/internal/bench/lab"
)

// warm produces and consumes small batches until the throughput stops rising.
func (e *experiment) warm(ctx context.Context, s system, c *cluster) error {
	w, err := lab.Load("bulk", "batch_bytes=4096", "partitions=6", "groups=1", "durability=written", "warm_up=0s",
		fmt.Sprint("duration=", warmStep(s, c)), fmt.Sprint("replicas=", c.nodes))
	if err != nil || !s.supports(w) {
		return err
	}
	return e.warmUntilFlat(s, c, func() (float64, error) {
		result, err := lab.Run(ctx, w, c.target, func(string) {})
		log.Printf("  warming %s: %v", s.server, result.Produce)
		return result.Produce.RecordsPerSecond, err
	})
}

func warmStep(s system, c *cluster) time.Duration {
	// A JVM pauses between compiler tiers, which short steps would mistake for a plateau.
	if strings.HasPrefix(s.server, "kafka") {
		return time.Duration(4+2*c.nodes) * time.Second
	}
	return time.Second
}

// warmUntilFlat repeats step until the rate that it returns stops rising.
func (e *experiment) warmUntilFlat(s system, c *cluster, step func() (float64, error)) error {
	var rates []float64
	for start := time.Now(); e.warmMax > 0 && !flat(rates); {
		if time.Since(start) >= e.warmMax {
			e.note("%s (nodes: %d) was not warmed until its throughput was flat.", s.server, c.nodes)
			break
		}
		rate, err := step()
		if err != nil {
			return fmt.Errorf("warm %s: %w", s.server, err)
		}
		rates = append(rates, rate)
	}
	return nil
}

// flat reports whether the last two of at least four rates exceed the earlier ones by at most 5 %.
func flat(rates []float64) bool {
	split := len(rates) - 2
	return split >= 2 && slices.Max(rates[split:]) <= 1.05*slices.Max(rates[:split])
}
