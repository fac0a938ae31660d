package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"ringlog/perf"
)

func systemCalls(ctx context.Context, t *taskRun) error {
	requests := pick(t.profile, 100, 3000, 10_000)
	t.describe("%d requests with one record, one at a time. Linux's `perf stat` counts the system calls of all brokers", requests)
	return t.alternate(ctx, []layout{oneBroker, portable, threeBrokers}, func(l layout, c *cluster) error {
		if _, err := t.produce(ctx, c, oneRecordFlags, 0, time.Second); err != nil {
			return err
		}
		calls, err := t.callsPerRequest(ctx, c, oneRecordFlags, requests)
		if err == nil {
			t.add("System calls per produce, "+l.name, calls)
		}
		return err
	})
}

// tailingCalls shows whether a fetch costs more when its partitions are on more shards.
func tailingCalls(ctx context.Context, t *taskRun) error {
	const name = "System calls per batch with four kcat consumers, "
	few, many := layout{"2 shards", 1, "shards=2"}, layout{"8 shards", 1, "shards=8"}
	t.describe("%d one-record batches a second to 12 partitions for %v. Each kcat tails all partitions. Linux's `perf stat` counts the broker's system calls", tailedRate, t.length())
	calls := map[layout][]float64{}
	err := t.alternate(ctx, []layout{few, many}, func(l layout, c *cluster) error {
		count, err := t.callsWithTails(ctx, c)
		if err == nil {
			t.add(name+l.name, count)
			calls[l] = append(calls[l], count)
		}
		return err
	})
	t.addRatios(name+"8 shards over 2", calls[many], calls[few])
	return err
}

// tailedRate is low enough for each batch to end a fetch.
const tailedRate = 200

func (t *taskRun) callsWithTails(ctx context.Context, c *cluster) (float64, error) {
	flags := fmt.Sprint(oneRecordFlags, " --topic tailed --partitions 12 --rate ", tailedRate)
	first, requests := int(tailedRate*t.warmUp().Seconds()), int(tailedRate*t.length().Seconds())
	if _, err := runPerf[perf.Report](ctx, t, c.produceArguments(fmt.Sprint(flags, " --duration 1h --count ", first))); err != nil {
		return 0, err
	}
	ctx, stop := context.WithTimeout(ctx, t.length()+time.Minute)
	defer stop()
	var consumers []io.Reader // each prints one byte per record
	for range 4 {
		kcat := gently(ctx, "kcat", "-C", "-b", c.address(0), "-t", "tailed", "-o", "beginning", "-q", "-u", "-f", ".")
		printed, err := kcat.StdoutPipe()
		if err == nil {
			err = kcat.Start()
		}
		if err != nil {
			return 0, err
		}
		defer func() { stop(); _ = kcat.Wait() }() // it reports the signal
		consumers = append(consumers, printed)
	}
	if err := awaitRecords(consumers, first); err != nil {
		return 0, err
	}
	calls, err := t.callsPerRequest(ctx, c, flags, requests)
	if err != nil {
		return 0, err
	}
	return calls, awaitRecords(consumers, requests)
}

func awaitRecords(consumers []io.Reader, count int) error {
	for _, printed := range consumers {
		if got, err := io.CopyN(io.Discard, printed, int64(count)); err != nil {
			return fmt.Errorf("kcat received %d of %d records: %w", got, count, err)
		}
	}
	return nil
}

// callsPerRequest produces records and returns the system calls of all brokers per request.
func (t *taskRun) callsPerRequest(ctx context.Context, c *cluster, flags string, records int) (float64, error) {
	counts := filepath.Join(t.dir, "counts")
	pids := strings.ReplaceAll(strings.Trim(fmt.Sprint(c.target.PIDs), "[]"), " ", ",")
	load := strings.Fields(c.produceArguments(fmt.Sprint(flags, " --duration 1h --count ", records)))
	report, err := runJSON[perf.Report](gently(ctx, "perf",
		append([]string{"stat", "-x,", "-e", "raw_syscalls:sys_enter", "-o", counts, "-p", pids, "--", t.ringlog.binary, "perf", "--json"}, load...)...))
	if err != nil {
		return 0, err
	}
	text, err := os.ReadFile(counts)
	if err != nil {
		return 0, err
	}
	calls, err := parsePerfStat(string(text))
	return calls / float64(report.Requests), err
}

// parsePerfStat returns the first count in the output of perf stat -x,.
func parsePerfStat(text string) (float64, error) {
	for line := range strings.Lines(text) {
		if count, _, found := strings.Cut(line, ","); found && !strings.HasPrefix(line, "#") {
			return strconv.ParseFloat(count, 64)
		}
	}
	return 0, fmt.Errorf("perf stat printed no count: %q", text)
}
