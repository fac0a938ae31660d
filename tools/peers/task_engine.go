package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"ringlog/perf"
	"ringlog/perf/commit"
)

// memoryDirectory is a tmpfs on Linux.
const memoryDirectory = "/dev/shm"

func (t *taskRun) commit(ctx context.Context, dir, flags string) (commit.Report, error) {
	sizes := pick(t.profile, "--tail-bytes 67108864 --journal-bytes 16777216", "--tail-bytes 536870912", "")
	if strings.Contains(flags, "--system") {
		sizes = ""
	}
	return runPerf[commit.Report](ctx, t, fmt.Sprintf("commit --duration %v --warm-up %v %s %s", t.length(), t.warmUp(), sizes, flags), "--data-dir", dir)
}

func engineShards(ctx context.Context, t *taskRun) error {
	t.describe("`ringlog perf commit` on tmpfs, without the network, 4 appends in flight per partition, %v after %v warm-up. CPU includes the kernel's io_uring workers, which copy into tmpfs", t.length(), t.warmUp())
	dir, err := os.MkdirTemp(memoryDirectory, "peers-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for _, shape := range []struct{ partitions, kib int }{{64, 1}, {16, 64}} {
		name := fmt.Sprintf("Engine alone, %d partitions x %d KiB, ", shape.partitions, shape.kib)
		for round := range t.rounds {
			var rates [2]float64
			for _, i := range []int{round % 2, 1 - round%2} {
				// With these sizes the warm-up touches all memory that the run uses.
				report, err := t.commit(ctx, dir, fmt.Sprintf("--shards %d --partitions %d --record-bytes %d --in-flight 4 --space-bytes %d --tail-bytes %d --journal-bytes %d",
					i+1, shape.partitions, shape.kib<<10, 1<<30, 128<<20, 32<<20))
				if err != nil {
					return err
				}
				rates[i] = report.MBPerSecond
				t.add(name+[]string{"one shard", "two shards"}[i]+", MB/s", report.MBPerSecond)
				t.add(name+[]string{"one shard", "two shards"}[i]+", CPU cores", (report.CPU.User+report.CPU.System)/100)
			}
			t.add(name+"two shards over one", rates[1]/rates[0])
		}
	}
	return nil
}

func groupCommit(ctx context.Context, t *taskRun) error {
	partitions := pick(t.profile, 4, 384, 384)
	t.describe("`ringlog perf commit`, one durable 1 KiB batch to each of %d partitions, without the network, %v after %v warm-up. "+
		"The raw journal only copies, checksums, writes once and fsyncs", partitions, t.length(), t.warmUp())
	for range t.rounds {
		for _, way := range [][2]string{{"engine", "--way auto"}, {"engine without its journal", "--way sync"}, {"raw journal", "--system journal"}} {
			report, err := t.commit(ctx, t.dir, fmt.Sprint(way[1], " --partitions ", partitions))
			if err != nil {
				return err
			}
			t.add("Group commit, "+way[0]+", appends/s", report.AppendsPerSecond)
		}
	}
	return nil
}

func readers(ctx context.Context, t *taskRun) error {
	rate, idle, history := pick(t.profile, 1000, 50_000, 50_000), pick(t.profile, 10, 10_000, 10_000), pick(t.profile, 2, 1000, 6000)
	memory := pick(t.profile, "512MiB", "1GiB", "4GiB")
	t.describe("`ringlog perf beside`, %d MB/s with one tailing consumer, memory=%s, %d MB of history, phases of %v", rate/1000, memory, history, t.length())
	return t.withBroker(ctx, "max.connections=20000 max.connections.per.ip=20000 memory="+memory, func(c *cluster) error {
		for _, kind := range [][2]string{
			{"Eight consumers that never read", "--stuck 8"},
			{fmt.Sprint(idle, " long polls"), fmt.Sprint("--idle ", idle)},
		} {
			report, err := runPerf[perf.BesideReport](ctx, t, fmt.Sprintf(
				"beside %s --tails 1 --brokers %s --topic readers --partitions 4 --record-bytes 1000 --depth 32 --rate %d --history-bytes %d --rounds %d --duration %v --settle %v",
				kind[1], c.address(0), rate, history*1e6, t.rounds, t.length(), 100*time.Millisecond))
			if err != nil {
				return err
			}
			for _, round := range report.Rounds {
				if round.Alone.AckLatency == nil || round.Beside.AckLatency == nil {
					return errors.New("no record was acknowledged")
				}
				t.addLatency("Alone", round.Alone.AckLatency)
				t.addLatency(kind[0], round.Beside.AckLatency)
			}
		}
		return nil
	})
}

func (t *taskRun) addLatency(name string, l *perf.Latency) {
	if l != nil {
		t.add(name+", p50 ms", float64(l.P50)/1000)
		t.add(name+", p99 ms", float64(l.P99)/1000)
	}
}
