// Command scalebench measures a cluster of three nodes with many partitions and prints a Markdown table.
// docs/internals/performance.md describes the steps.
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
	"strconv"
	"strings"
	"syscall"
	"time"
)

type options struct {
	binaries, steps, settings []string
	sizes, stored             []int
	python, dir, profiles     string
	port, rounds, memory      int
	idle, limit               time.Duration
}

func main() {
	var o options
	binaries := flag.String("ringlog", "bin/ringlog", "comma-separated binaries to compare")
	sizes := flag.String("partitions", "2400,24000", "comma-separated partition counts, each a multiple of 12")
	chosen := flag.String("steps", "write,lag,idle,restart-one,restart-all,delete", "steps to run after the creation")
	flag.Func("set", "broker setting as name=value; may be repeated", func(s string) error { o.settings = append(o.settings, s); return nil })
	flag.Func("stored", "instead of the steps, fill one broker to the equivalent of so many GB; may be repeated, ascending", func(s string) error {
		gigabytes, err := strconv.ParseUint(s, 10, 20)
		o.stored = append(o.stored, int(gigabytes))
		return err
	})
	flag.StringVar(&o.python, "python", "", "Python with confluent-kafka, to write with librdkafka (default: write with franz-go)")
	flag.StringVar(&o.dir, "dir", "", "directory on the disk to measure (default: the temporary one)")
	flag.StringVar(&o.profiles, "profiles", "", "directory for CPU profiles of node 1 and the nodes' logs")
	flag.IntVar(&o.port, "port", 25000, "first of 100 loopback ports")
	flag.IntVar(&o.rounds, "rounds", 3, "rounds, each on a new cluster for every binary and size")
	flag.IntVar(&o.memory, "memory", 512, "memory setting of each node, in MiB")
	flag.DurationVar(&o.idle, "idle", 15*time.Second, "duration of the idle step")
	flag.DurationVar(&o.limit, "limit", 15*time.Minute, "time limit for each cluster")
	flag.Parse()
	o.binaries, o.steps = strings.Split(*binaries, ","), strings.FieldsFunc(*chosen, func(r rune) bool { return r == ',' })
	if err := o.check(*sizes); err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var results table
	err := run(ctx, &o, &results)
	fmt.Print(results.markdown())
	if err != nil {
		log.Fatal(err)
	}
}

// check validates the options and parses the sizes.
func (o *options) check(sizes string) error {
	for text := range strings.SplitSeq(sizes, ",") {
		size, err := strconv.Atoi(text)
		if err != nil || size < 1 || size%partitionsPerTopic != 0 && o.stored == nil {
			return fmt.Errorf("-partitions: %q is not a positive multiple of %d", text, partitionsPerTopic)
		}
		o.sizes = append(o.sizes, size)
	}
	for _, name := range o.steps {
		if !slices.ContainsFunc(steps, func(s step) bool { return s.name == name }) {
			return fmt.Errorf("-steps: unknown step %q", name)
		}
	}
	if o.rounds < 1 || o.idle <= 0 {
		return errors.New("-rounds and -idle must be positive")
	}
	if o.profiles != "" {
		return os.MkdirAll(o.profiles, 0o755)
	}
	return nil
}

// run interleaves the binaries and sizes. A cluster that fails does not keep the others from being measured.
func run(ctx context.Context, o *options, results *table) (err error) {
	for range o.rounds {
		for _, size := range o.sizes {
			for _, binary := range o.binaries {
				column := fmt.Sprint(size, " partitions")
				if len(o.binaries) > 1 {
					column += ", " + binary
				}
				t := &trial{options: o, binary: binary, partitions: size, record: func(row string, value float64) {
					log.Printf("%s: %s: %s", column, row, number(value))
					results.add(row, column, value)
				}}
				if failure := t.run(ctx); failure != nil {
					err = errors.Join(err, fmt.Errorf("%s: %w", column, failure))
				}
				if ctx.Err() != nil {
					return err
				}
			}
		}
	}
	return err
}
