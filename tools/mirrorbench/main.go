// Command mirrorbench measures mirroring on one machine: the copy of a backlog from Apache Kafka, compared with its
// two halves and with MirrorMaker 2; the lag at a steady rate; and the memory for many partitions.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"
)

type options struct {
	binary, jars, mm2Jars, dir string
	port, rounds, backlog, mm2 int
	partitions, memory         int
	steady                     time.Duration
}

func main() {
	var o options
	flag.StringVar(&o.binary, "ringlog", "bin/ringlog", "the binary to measure")
	flag.StringVar(&o.jars, "classpath", "", "Java class path with Kafka's broker and tools; without it only the run with many partitions is made")
	flag.StringVar(&o.mm2Jars, "mirrormaker-classpath", "", "Java class path with connect-mirror and its dependencies; without it MirrorMaker 2 is left out")
	flag.StringVar(&o.dir, "dir", "", "directory on the disk to measure (default: the temporary one)")
	flag.IntVar(&o.port, "port", 22200, "first of 20 loopback ports")
	flag.IntVar(&o.rounds, "rounds", 3, "rounds of the backlog copy")
	flag.IntVar(&o.mm2, "mirrormaker-rounds", 3, "how many of them include MirrorMaker 2")
	flag.IntVar(&o.backlog, "backlog", 1_500_000, "records of 1 KiB in the backlog")
	flag.DurationVar(&o.steady, "steady", 10*time.Second, "duration of each run at 50 MB/s")
	flag.IntVar(&o.partitions, "partitions", 2000, "partitions of the memory run")
	flag.IntVar(&o.memory, "memory", 512, "memory setting of Ringlog brokers, in MiB")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, 20*time.Minute)
	defer cancel()
	if err := run(ctx, o); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, o options) (err error) {
	if o.rounds < 1 {
		return errors.New("at least one round is required")
	}
	if o.dir, err = os.MkdirTemp(o.dir, "mirrorbench-"); err != nil {
		return err
	}
	b := &bench{options: o}
	var steps []func(context.Context) error
	if o.jars != "" {
		steps = append(steps, b.startKafka, b.measureBacklog, b.measureLag)
	}
	for _, step := range append(steps, b.measureMemory) {
		if err = step(ctx); err != nil {
			break
		}
	}
	if b.stopAll(); err != nil {
		return fmt.Errorf("%w (logs are in %s)", err, o.dir)
	}
	return os.RemoveAll(o.dir)
}

// spread formats the median and the range, and returns the median.
func spread(name, unit string, values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	median := (values[len(values)/2] + values[(len(values)-1)/2]) / 2
	fmt.Printf("%-36s %8.1f %s (%.1f to %.1f, n=%d)\n", name, median, unit, values[0], values[len(values)-1], len(values))
	return median
}
