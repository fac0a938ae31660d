// Command explorer composes random histories of operator events from a grammar, runs each against real `ringlog`
// processes on loopback, and checks one oracle. docs/internals/testing.md gives an overview.
//
//	explorer -binary bin/ringlog -histories 2000 -duration 2h
//	explorer -binary bin/ringlog -routine -histories 300
//	explorer -binary bin/ringlog -seed 17 -histories 1 -shrink 10m
//	explorer -binary bin/ringlog -replay bin/explorer/17/shrunk.json
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"
)

func main() {
	c := campaign{Output: os.Stdout}
	flag.StringVar(&c.Binaries.Current, "binary", "bin/ringlog", "the `program` under test")
	flag.StringVar(&c.Binaries.Previous, "previous", "", "the `program` of the previous release, 0.8.0 or later, for histories with mixed releases")
	flag.IntVar(&c.Parallel, "parallel", 6, "histories that run at the same time, at most 16")
	flag.DurationVar(&c.Duration, "duration", 10*time.Minute, "start no history after this time")
	flag.DurationVar(&c.Shrink, "shrink", 0, "time to spend on shrinking each failing history")
	flag.StringVar(&c.Keep, "keep", "bin/explorer", "`directory` for the steps, trace and node logs of each history with a finding")
	flag.BoolVar(&c.KeepDisks, "keep-disks", false, "also keep the nodes' disks, and the histories that pass")
	flag.StringVar(&c.Scratch, "scratch", scratchDir(), "`directory` for the nodes' disks")
	first := flag.Uint64("seed", 1, "the first seed; 0 draws one")
	count := flag.Int("histories", 2000, "number of histories")
	replay := flag.String("replay", "", "run the steps in this JSON `file` once")
	show := flag.Bool("print", false, "print the histories and run nothing")
	routine := flag.Bool("routine", false, "draw only routine events, after which the cluster must be healthy without an operator")
	flag.Parse()
	if *first == 0 {
		*first = uint64(time.Now().Unix())
	}
	generate := Generate
	if *routine {
		generate = generateRoutine
	}
	plans, err := plansOf(generate, *first, *count, c.Binaries.Previous != "", *replay, flag.Args())
	if err == nil && *show {
		for _, plan := range plans {
			fmt.Printf("%v\n\n", plan)
		}
		return
	}
	if err == nil {
		err = explore(c, plans)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "explorer:", err)
		os.Exit(1)
	}
}

// plansOf returns the plan in a file, the plans of the listed seeds, or those of a range of seeds.
func plansOf(generate func(uint64, bool) Plan, first uint64, count int, mixed bool, file string, listed []string) (plans []Plan, err error) {
	if file != "" {
		plans = make([]Plan, 1)
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		return plans, json.Unmarshal(text, &plans[0])
	}
	for _, text := range listed {
		var seed uint64
		if _, err := fmt.Sscan(text, &seed); err != nil {
			return nil, fmt.Errorf("seed %q: %w", text, err)
		}
		plans = append(plans, generate(seed, mixed))
	}
	for i := 0; i < count && len(listed) == 0; i++ {
		plans = append(plans, generate(first+uint64(i), mixed))
	}
	return plans, nil
}

func explore(c campaign, plans []Plan) (err error) {
	if c.Parallel < 1 || c.Parallel > 16 {
		return errors.New("-parallel must be between 1 and 16")
	}
	for _, path := range []*string{&c.Binaries.Current, &c.Binaries.Previous, &c.Scratch} {
		if *path == "" {
			continue
		}
		if *path, err = filepath.Abs(*path); err != nil {
			return err
		}
		if _, err := os.Stat(*path); err != nil {
			return err
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return c.Run(ctx, plans)
}

// scratchDir prefers memory, where fsync costs nothing. No history cuts the power.
func scratchDir() string {
	const memory, bytesMin = "/dev/shm", 4 << 30
	var info syscall.Statfs_t
	if syscall.Statfs(memory, &info) == nil && uint64(info.Bavail)*uint64(info.Bsize) >= bytesMin {
		return memory
	}
	return os.TempDir()
}
