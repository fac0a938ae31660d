// Command storebench compares the durable appends and point reads of engine/store, with io_uring and with portable I/O, to those of
// tidwall/wal, hashicorp/raft-wal and pebble. It prints a Markdown table. It is a module of its own, so that Ringlog
// does not depend on these libraries.
//
// Every system has its default options, and completes an fsync before a write returns. Each writer appends one
// incompressible record and waits. A run warms up and measures in a fresh directory, then reopens it and fails unless
// every log has as many records as were acknowledged. The systems take turns within each round.
//
// The two WAL libraries need consecutive indexes from one caller, so this command gives them a group commit: the records
// that wait for a log go into one WriteBatch or StoreLogs. Each log is an instance of its own. Pebble has one database,
// with the log's number as the key prefix.
//
// A reader gets single records from a log that was just written in batches of 64. The log of 4 MiB fits the store's default
// memory. That of 64 MiB does not, so the store reads each batch from the device once, and then from its cache in spare RAM.
//
// Runs are short, so they leave out part of the work that a system defers, such as pebble's compactions.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime/pprof"
	"slices"
	"syscall"
	"time"

	"ringlog/test/kit/volume"
)

// volumeBytes has room for the 64 MiB that each of 64 raft-wal instances preallocates.
const volumeBytes = 5 << 30

type options struct {
	dir, cpuProfile, jsonFile string
	volume                    bool
	rounds                    int
	warmUp, duration          time.Duration
	systems, workloads        regexp.Regexp
	storeMemory               int64
}

func main() {
	log.SetOutput(os.Stderr) // a dependency of raft-wal redirects it
	log.SetFlags(0)
	volume.ServeIfChild()
	var o options
	all := regexp.MustCompile(".")
	flag.StringVar(&o.dir, "dir", ".", "existing `directory` on the device to measure")
	flag.BoolVar(&o.volume, "volume", false, fmt.Sprintf("measure an emulated ext4 volume (%v); needs root and %d GiB of memory", volume.Fast, volumeBytes>>30))
	flag.IntVar(&o.rounds, "rounds", 3, "runs of each system and workload")
	flag.DurationVar(&o.warmUp, "warm-up", 300*time.Millisecond, "unmeasured time at the start of each run")
	flag.DurationVar(&o.duration, "duration", 2*time.Second, "measured time of each run")
	flag.TextVar(&o.systems, "systems", all, "`regexp` that selects among store-uring, store-portable, tidwall-wal, raft-wal and pebble")
	flag.TextVar(&o.workloads, "workloads", all, "`regexp` that selects among names such as \"64 writers, 1 log, 100 B\"")
	flag.Int64Var(&o.storeMemory, "store-memory", 0, "store.Options.MemoryBytes, in `bytes`; 0 is its default")
	flag.StringVar(&o.cpuProfile, "cpuprofile", "", "write a CPU profile of all runs to this `file`")
	flag.StringVar(&o.jsonFile, "json", "", "write the result of every run to this `file`")
	flag.Parse()
	if err := o.run(); err != nil {
		log.Fatal("storebench: ", err)
	}
}

func (o *options) run() (err error) {
	if flag.NArg() > 0 || o.rounds < 1 || o.duration <= 0 || o.warmUp < 0 {
		return errors.New("usage: storebench [flags], with -rounds and -duration positive and -warm-up not negative")
	}
	systems := slices.DeleteFunc(allSystems(o.storeMemory), func(s system) bool { return !o.systems.MatchString(s.name) })
	workloads := slices.DeleteFunc(allWorkloads(), func(w workload) bool { return !o.workloads.MatchString(w.name) })
	if len(systems) == 0 || len(workloads) == 0 {
		return errors.New("-systems or -workloads matches nothing")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	if o.volume {
		v, mountErr := volume.Mount(filepath.Join(o.dir, fmt.Sprint("storebench-volume-", os.Getpid())), "ext4", volumeBytes)
		if mountErr != nil {
			return mountErr
		}
		defer func() { err = errors.Join(err, v.Close()) }()
		if err := v.SetSpeed(volume.Fast); err != nil {
			return err
		}
		o.dir = v.Path
	}
	if o.cpuProfile != "" {
		file, err := os.Create(o.cpuProfile)
		if err != nil {
			return err
		}
		defer file.Close()
		if err := pprof.StartCPUProfile(file); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	results, err := o.runRounds(ctx, systems, workloads)
	if err != nil {
		return err
	}
	fmt.Print(table(systems, workloads, results))
	if o.jsonFile == "" {
		return nil
	}
	text, err := json.MarshalIndent(results, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(o.jsonFile, append(text, '\n'), 0o644)
}
