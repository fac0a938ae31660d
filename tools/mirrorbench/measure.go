package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ringlog/internal/base/pacing"
)

const (
	megabytesPerRecord = 1024 / 1e6
	produce            = "perf produce --metrics off --partitions %d --topic %s "
	steadyRate         = 48_828 // records a second: 50 MB/s
)

// measureBacklog gives every run an empty destination, and interleaves them.
func (b *bench) measureBacklog(ctx context.Context) error {
	if _, err := b.ringlog(ctx, b.kafka, produce+"--durability written --duration 10m --count %d", 6, "backlog", b.backlog); err != nil {
		return err
	}
	total := b.kafka.records(ctx, "backlog")
	runs := []struct {
		name string
		run  func(to *system) (recordsPerSecond float64, err error)
	}{
		{"read from Kafka", func(*system) (float64, error) { return b.ringlog(ctx, b.kafka, "perf consume backlog") }},
		{"produce to Ringlog", func(to *system) (float64, error) {
			return b.ringlog(ctx, to, produce+"--duration 10m --count %d", 6, "backlog", total)
		}},
		{"mirror, from its creation", func(to *system) (float64, error) {
			began := time.Now()
			if err := b.mirror(ctx, b.kafka, to, "backlog"); err != nil {
				return 0, err
			}
			ended, _, err := to.await(ctx, "backlog", total)
			return float64(total) / ended.Sub(began).Seconds(), err
		}},
		{"MirrorMaker 2, second half", func(to *system) (float64, error) { // after its startup and warm-up
			maker, err := b.startMirrorMaker(ctx, to)
			if err != nil {
				return 0, err
			}
			defer maker.stop()
			ctx, cancel := context.WithTimeoutCause(ctx, 5*time.Minute, errors.New("MirrorMaker 2 did not finish"))
			defer cancel()
			began, skipped, _ := to.await(ctx, "backlog", total/2)
			ended, _, err := to.await(ctx, "backlog", total)
			return float64(total-skipped) / ended.Sub(began).Seconds(), err
		}},
	}
	rates := make([][]float64, len(runs))
	for round := range b.rounds {
		for i, r := range runs {
			if i == len(runs)-1 && (round >= b.mm2 || b.mm2Jars == "") {
				continue
			}
			to, err := b.startRinglog(ctx, 2)
			if err != nil {
				return err
			}
			rate, err := r.run(to)
			if to.stop(); err != nil {
				return err
			}
			rates[i] = append(rates[i], rate*megabytesPerRecord)
		}
	}
	medians := make([]float64, len(runs))
	for i, r := range runs {
		medians[i] = spread(r.name, "MB/s", rates[i])
	}
	fmt.Printf("mirror / slower of read and produce: %.2f\n", medians[2]/min(medians[0], medians[1]))
	if medians[3] > 0 {
		fmt.Printf("mirror / MirrorMaker 2: %.1f\n", medians[2]/medians[3])
	}
	return nil
}

func (b *bench) mirror(ctx context.Context, from, to *system, topic string) error {
	_, err := b.ringlog(ctx, to, "mirror create source --source %s --topics %s --groups .*", from.address, topic)
	return err
}

// measureLag samples how long the source's end takes to be committed in the mirror.
func (b *bench) measureLag(ctx context.Context) error {
	defer b.kafka.stop()
	to, err := b.startRinglog(ctx, 2)
	if err != nil {
		return err
	}
	defer to.stop()
	return b.underLoad(ctx, b.kafka, to, 6)
}

// measureMemory mirrors from Ringlog, so that the source shows what the same partitions and load cost without a mirror.
func (b *bench) measureMemory(ctx context.Context) error {
	from, fromErr := b.startRinglog(ctx, 3)
	to, err := b.startRinglog(ctx, 2)
	if err = cmp.Or(fromErr, err); err != nil {
		return err
	}
	if err := b.underLoad(ctx, from, to, b.partitions); err != nil {
		return err
	}
	mirror, err := to.peakMiB()
	source, _ := from.peakMiB()
	fmt.Printf("peak RSS with memory=%dMiB: mirror %.0f MiB, its source %.0f MiB\n", b.memory, mirror, source)
	return err
}

// underLoad mirrors a new topic and prints the lag of two runs. The first includes the first write to each partition.
func (b *bench) underLoad(ctx context.Context, from, to *system, partitions int) error {
	if _, err := b.ringlog(ctx, from, produce+"--durability written --count 1000", partitions, "steady"); err != nil {
		return err
	}
	if err := b.mirror(ctx, from, to, "steady"); err != nil {
		return err
	}
	for _, age := range []string{"new", "used"} {
		if _, _, err := to.await(ctx, "steady", from.records(ctx, "steady")); err != nil {
			return err
		}
		lags, err := b.sampleLag(ctx, from, to, partitions)
		if err != nil {
			return err
		}
		spread(fmt.Sprintf("lag at 50 MB/s, %d %s partitions", partitions, age), "ms", lags)
	}
	return nil
}

// sampleLag produces 50 MB/s, and returns samples of the lag of the slowest partition in milliseconds.
func (b *bench) sampleLag(ctx context.Context, from, to *system, partitions int) (lags []float64, err error) {
	loading, done := context.WithCancelCause(ctx)
	defer done(nil)
	go func() {
		rate, err := b.ringlog(ctx, from, produce+"--durability written --rate %d --duration %s", partitions, "steady", steadyRate, b.steady)
		if err == nil && rate < 0.95*steadyRate {
			fmt.Printf("the source took only %.0f MB/s\n", rate*megabytesPerRecord)
		}
		done(err)
	}()
	for pacing.Sleep(loading, 100*time.Millisecond) == nil {
		began := time.Now()
		if err := catchUp(ctx, from, to, "steady", partitions); err != nil {
			return nil, err
		}
		lags = append(lags, time.Since(began).Seconds()*1000)
	}
	if err := context.Cause(loading); err != context.Canceled {
		return nil, err
	}
	return lags, nil
}
