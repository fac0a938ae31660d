package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/admin/stalladmin"
	"ringlog/internal/base/stalls"
	"ringlog/internal/bench/lab"
	"ringlog/internal/bench/pacer"
	"ringlog/perf"
)

// Flags of ringlog perf produce.
const (
	bulkFlags      = "--connections 16 --depth 5 --partitions 4"
	oneRecordFlags = "--connections 1 --depth 1 --batch-bytes 1100"
	pacedFlags     = "--connections 6 --depth 5 --partitions 6 --batch-bytes 16384"
)

// layout is a kind of Ringlog cluster. Its topics have a replica on every node.
type layout struct {
	name     string
	nodes    int
	settings string
}

var (
	oneBroker    = layout{"one broker", 1, ""}
	portable     = layout{"one broker without io_uring", 1, "io=portable"}
	threeBrokers = layout{"RF 3", 3, "min.insync.replicas=2"}
)

// alternate calls use with a new cluster of each layout in every round, in rotating order.
func (t *taskRun) alternate(ctx context.Context, layouts []layout, use func(layout, *cluster) error) error {
	for round := range t.rounds {
		for i := range layouts {
			l := layouts[(round+i)%len(layouts)]
			if _, err := t.alone(ctx, func() (lab.Result, error) {
				return lab.Result{}, t.withBrokers(ctx, l.nodes, l.settings, func(c *cluster) error { return use(l, c) })
			}); err != nil {
				return fmt.Errorf("%s: %w", l.name, err)
			}
		}
	}
	return nil
}

func (c *cluster) produceArguments(flags string) string {
	return fmt.Sprintf("produce %s --record-bytes 1000 --replicas %d --metrics off --brokers %s", flags, c.nodes, c.target.Brokers[0])
}

// produce sends durable records at rate per second, or in a closed loop if that is 0. The smoke profile shrinks the load.
func (t *taskRun) produce(ctx context.Context, c *cluster, flags string, rate int, length time.Duration) (perf.Report, error) {
	if t.profile == smoke {
		rate, length = 1000, t.length()
	}
	report, err := runPerf[perf.Report](ctx, t, c.produceArguments(fmt.Sprintf("%s --rate %d --duration %v", flags, rate, length)))
	if err == nil && (report.AckLatency == nil || len(report.Errors) > 0) {
		err = fmt.Errorf("%d produce requests, with errors %v", report.Requests, report.Errors)
	}
	if report.UnsentRequests > 0 {
		t.warn("the broker did not sustain the rate, so the latencies omit requests that were never sent")
	}
	return report, err
}

// measureProduce is produce with figures for the latency and its causes.
func (t *taskRun) measureProduce(ctx context.Context, c *cluster, name, flags string, rate int, length time.Duration) (perf.Report, error) {
	var report perf.Report
	err := t.withCauses(ctx, c, name, func() (err error) {
		report, err = t.produce(ctx, c, flags, rate, length)
		return err
	})
	t.addLatency(name, report.AckLatency)
	if err == nil {
		t.add(name+", steal time, % of a core", report.CPU.Stolen)
	}
	return report, err
}

// slowTime is the seconds of slow produce requests by cause.
type slowTime map[string]float64

func (s slowTime) add(shares []stalls.Share, factor float64) {
	for _, share := range shares {
		s[share.Cause] += factor * share.Seconds
	}
}

// String lists the causes with 5 % or more, and what has no cause.
func (s slowTime) String() string {
	const unattributed = "unattributed"
	var total float64
	for _, seconds := range s {
		total += seconds
	}
	if total < 1e-6 {
		return "no slow request"
	}
	text := ""
	for _, cause := range slices.SortedFunc(maps.Keys(s), func(a, b string) int { return cmp.Or(cmp.Compare(s[b], s[a]), cmp.Compare(a, b)) }) {
		if cause != unattributed && s[cause] >= total/20 {
			text += fmt.Sprintf("%s %.0f %%, ", cause, 100*s[cause]/total)
		}
	}
	return fmt.Sprintf("%s%s %.1f %%", text, unattributed, 100*s[unattributed]/total)
}

// withCauses adds what the brokers' stall records gain during run to the slow time of name.
func (t *taskRun) withCauses(ctx context.Context, c *cluster, name string, run func() error) error {
	before, err := c.causes(ctx)
	if err != nil {
		return err
	}
	if err := run(); err != nil {
		return err
	}
	after, err := c.causes(ctx)
	if err != nil {
		return err
	}
	if t.current.SlowTime == nil {
		t.current.SlowTime = map[string]slowTime{}
	}
	if t.current.SlowTime[name] == nil {
		t.current.SlowTime[name] = slowTime{}
	}
	t.current.SlowTime[name].add(after, 1)
	t.current.SlowTime[name].add(before, -1)
	return nil
}

func (c *cluster) causes(ctx context.Context) ([]stalls.Share, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.target.Brokers...))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	if err := pacer.Sleep(ctx, stalls.Delay); err != nil {
		return nil, err
	}
	result, err := stalladmin.Gather(ctx, client, stalls.Query{Window: time.Hour}, 10*time.Second)
	if err == nil && len(result.Missing) > 0 {
		err = fmt.Errorf("broker %d did not report its stalls: %s", result.Missing[0].Broker, result.Missing[0].Error)
	}
	return result.Causes, err
}

func replicationLatency(ctx context.Context, t *taskRun) error {
	t.describe("`ringlog perf produce %s` at 20 MB/s for 10s after 3s warm-up. All brokers share one disk", pacedFlags)
	p50 := map[layout][]float64{}
	defer func() { t.addRatios("20 MB/s, p50 at RF 3 over that of one broker", p50[threeBrokers], p50[oneBroker]) }()
	return t.alternate(ctx, []layout{oneBroker, threeBrokers}, func(l layout, c *cluster) error {
		if _, err := t.produce(ctx, c, pacedFlags, 20_000, 3*time.Second); err != nil {
			return err
		}
		report, err := t.measureProduce(ctx, c, "20 MB/s, "+l.name, pacedFlags, 20_000, 10*time.Second)
		if err == nil {
			p50[l] = append(p50[l], float64(report.AckLatency.P50))
		}
		return err
	})
}

func freshBroker(ctx context.Context, t *taskRun) error {
	const flags = "--connections 16 --depth 16 --partitions 4"
	t.describe("`ringlog perf produce %s` at a million records a second, from the startup of a broker on tmpfs with 1 GiB of retention. The producer restarts after 10s. "+
		"With `ringlog.tail.prefault`, it starts when the broker's resident memory has stopped growing", flags)
	later := pick(t.profile, t.length(), t.length(), 50*time.Second)
	const retention = "log.retention.bytes=268435456 log.segment.bytes=134217728 log.segment.delete.delay.ms=0"
	plain := layout{"Fresh broker", 1, retention}
	prefaulted := layout{"Fresh broker with prefault", 1, retention + " ringlog.tail.prefault=true" + pick(t.profile, " memory=256MiB", "", "")}
	return t.alternate(ctx, []layout{plain, prefaulted}, func(l layout, c *cluster) error {
		if l == prefaulted {
			t.add(l.name+", s until its memory is resident", c.awaitResident(ctx).Seconds())
		}
		first, err := t.measureProduce(ctx, c, l.name+", first 10 s", flags, 1_000_000, 10*time.Second)
		if err != nil {
			return err
		}
		next, err := t.measureProduce(ctx, c, fmt.Sprintf("%s, next %g s", l.name, later.Seconds()), flags, 1_000_000, later)
		if err == nil {
			t.add(l.name+", first p99 over the next", float64(first.AckLatency.P99)/float64(next.AckLatency.P99))
		}
		return err
	})
}

// awaitResident returns how long a single broker's resident memory kept growing.
func (c *cluster) awaitResident(ctx context.Context) (grew time.Duration) {
	const step, growthMin = 500 * time.Millisecond, 4 << 20
	usage := lab.WatchProcesses(c.target.PIDs)
	for before := usage()[0].RSSBytes; pacer.Sleep(ctx, step) == nil; grew += step {
		now := usage()[0].RSSBytes
		if now-before < growthMin {
			break
		}
		before = now
	}
	return grew
}

func afterDeletion(ctx context.Context, t *taskRun) error {
	const name = "100 MB/s after a deletion"
	records := pick(t.profile, 1000, 5_000_000, 5_000_000)
	t.describe("`ringlog perf produce %s` for 90s, after a topic of %d MB was written and deleted", pacedFlags, records/1000)
	return t.alternate(ctx, []layout{oneBroker}, func(_ layout, c *cluster) error {
		if _, err := t.produce(ctx, c, fmt.Sprint(bulkFlags, " --topic deleted --count ", records), 0, time.Hour); err != nil {
			return err
		}
		if err := c.withAdmin(func(admin *kadm.Client) error {
			_, err := admin.DeleteTopic(ctx, "deleted")
			return err
		}); err != nil {
			return err
		}
		report, err := t.measureProduce(ctx, c, name, pacedFlags, 100_000, 90*time.Second) // the files are removed after 60 s
		if err == nil {
			t.add(name+", longest request ms", float64(report.AckLatency.Max)/1000)
		}
		return err
	})
}

func coldScan(ctx context.Context, t *taskRun) error {
	const topic = " --topic history"
	rate, records, length := pick(t.profile, 1000, 50_000, 50_000), pick(t.profile, 2000, 3_000_000, 3_000_000), t.length()
	t.describe("`ringlog perf beside --scans 1 --tails 1` at %d MB/s, memory=1GiB, %d MB of history, phases of %v", rate/1000, records/1000, length)
	return t.withBroker(ctx, "memory=1GiB", func(c *cluster) error {
		if _, err := t.produce(ctx, c, fmt.Sprint(bulkFlags, topic, " --count ", records), 0, time.Hour); err != nil {
			return err
		}
		if _, err := t.produce(ctx, c, bulkFlags+topic, rate, 15*time.Second); err != nil { // until the threshold for slow requests has fallen
			return err
		}
		return t.withCauses(ctx, c, "With and without a cold scan", func() error {
			report, err := runPerf[perf.BesideReport](ctx, t, fmt.Sprintf(
				"beside --scans 1 --tails 1 --brokers %s%s --record-bytes 1000 --depth 32 --rate %d --history-bytes %d --rounds %d --duration %v",
				c.address(0), topic, rate, records*1000, t.rounds, length))
			for _, round := range report.Rounds {
				if round.Alone.AckLatency == nil || round.Beside.AckLatency == nil {
					return errors.New("no record was acknowledged")
				}
				t.addLatency("Without a scan", round.Alone.AckLatency)
				t.addLatency("During a cold scan", round.Beside.AckLatency)
				t.add("Cold scan, MB/s", round.Beside.ScanMBPerSecond)
			}
			return err
		})
	})
}
