package agingtest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/history"
	"ringlog/internal/base/pacing"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/tracked"
)

var duration = flag.Duration("duration", 0, "length of the aging run, at least 10m; 0 skips it")

const (
	memoryMiB      = 128
	sampleInterval = 15 * time.Second
	needsDuration  = "the aging run needs -duration: `make aging` and `make soak` set it"
)

// Retention and producer expiry must outlast any stall, or a correct broker would lose or duplicate records.
const settings = `profiling=true leader.imbalance.check.interval.seconds=10 group.initial.rebalance.delay.ms=0
	log.retention.ms=150000 log.retention.check.interval.ms=5000 log.segment.delete.delay.ms=1000 log.roll.ms=30000
	log.cleaner.backoff.ms=5000 log.cleaner.delete.retention.ms=30000 log.cleaner.min.cleanable.ratio=0.1
	offsets.topic.num.partitions=3 offsets.retention.minutes=1 offsets.retention.check.interval.ms=10000
	transaction.state.log.num.partitions=3 transactional.id.expiration.ms=60000 producer.id.expiration.ms=120000`

func TestMain(m *testing.M) { ringlogtest.Main(m) }

type topic struct {
	*tracked.Topic
	partitions  int
	directories []string // on node 1

	mutex sync.Mutex
	read  []history.Record // by its one reader, which gets to expiring records before retention does
}

// check allows gaps for transaction markers and untracked records.
func (t *topic) check() history.Result {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	return t.Check(t.read, history.Gaps, history.LateUnknowns)
}

type run struct {
	*devcluster.Cluster
	t      *testing.T
	client *kgo.Client
	admin  *kadm.Client
	began  time.Time
	end    context.CancelFunc

	dense, slow, small, table, events *topic

	workloads []*workload
	readers   sync.WaitGroup
	logLines  [4]point

	mutex   sync.Mutex
	figures []figure // in the order of printing
	points  map[figure][]point
}

func TestAging(t *testing.T) {
	if *duration == 0 {
		t.Skip(needsDuration)
	} else if *duration < 10*time.Minute {
		t.Fatal("-duration must be at least 10m")
	}
	r := &run{t: t, points: map[figure][]point{}}
	r.Cluster = ringlogtest.StartCluster(t, 3, append(strings.Fields(settings), fmt.Sprintf("memory=%dMiB", memoryMiB))...)
	t.Logf("sampling node 1: %s, http://%s", r.Nodes[0].DataDir, r.Nodes[0].Admin)
	r.client = r.newClient("aging")
	r.admin = kadm.NewClient(r.client)
	t.Cleanup(r.client.Close)
	t.Cleanup(r.readers.Wait)

	r.dense = r.createTopic("dense", 96, "index.interval.bytes=1", "segment.ms=604800000", "retention.ms=-1")
	r.slow = r.createTopic("slow", 4, "segment.ms=10000")
	r.small = r.createTopic("small", 2, "segment.bytes=1048576", "segment.ms=604800000")
	r.table = r.createTopic("table", 3, "cleanup.policy=compact")
	r.events = r.createTopic("events", 3)
	for _, expiring := range []*topic{r.slow, r.small, r.events} {
		r.follow(expiring, time.Second)
	}

	r.began, r.workloads = time.Now(), r.newWorkloads()
	ctx, end := context.WithTimeout(t.Context(), *duration)
	r.end = end
	var load sync.WaitGroup
	for _, w := range r.workloads {
		load.Go(func() { r.drive(ctx, w) })
	}
	load.Go(func() { r.restartInTurn(ctx) })
	for pacing.Sleep(ctx, sampleInterval) == nil {
		r.record(r.sample())
	}
	r.judge(errors.Is(ctx.Err(), context.DeadlineExceeded))
	// An idempotent producer waits forever for a partition that stays down.
	defer time.AfterFunc(2*devcluster.Timeout, r.client.Close).Stop()
	load.Wait()
	r.checkRecords()
}

func (r *run) age() time.Duration { return time.Since(r.began).Round(time.Second) }

// createTopic takes the log directories that appear as the topic's, so nothing else may create topics meanwhile.
func (r *run) createTopic(name string, partitions int, settings ...string) *topic {
	configs := map[string]*string{}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		configs[key] = &value
	}
	directories := func() []string {
		paths, _ := filepath.Glob(filepath.Join(r.Nodes[0].DataDir, "logs", strings.Repeat("[0-9a-f]", 32)))
		return paths
	}
	t, before := &topic{Topic: tracked.NewTopic(name), partitions: partitions}, directories()
	err := devcluster.Await(r.t.Context(), "topic "+name, func(ctx context.Context) error {
		if _, err := r.admin.CreateTopic(ctx, int32(partitions), 3, configs, name); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
		t.directories = slices.DeleteFunc(directories(), func(path string) bool { return slices.Contains(before, path) })
		if len(t.directories) != partitions {
			return fmt.Errorf("%d new log directories", len(t.directories))
		}
		return nil
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return t
}

// restartInTurn stops and kills nodes 2 and 3, one at a time.
func (r *run) restartInTurn(ctx context.Context) {
	interval := min(*duration/15, 2*time.Minute)
	for n := 0; pacing.Sleep(ctx, interval-r.age()%interval) == nil; n++ {
		if err := r.AwaitInSync(ctx); err != nil {
			r.t.Logf("%s restart skipped: %v", r.age(), err)
		} else if err := r.restart(r.Nodes[1+n/2%2], n%2 == 1); err != nil {
			r.t.Error(err)
			r.end()
		}
	}
}

func (r *run) restart(node *devcluster.Node, kill bool) error {
	kind := "clean"
	if kill {
		kind = "unclean"
		node.Kill()
	} else if err := node.Stop(); err != nil {
		return err
	}
	began := time.Now()
	if err := node.Start(r.t.Context()); err != nil {
		return err
	}
	var p probe
	readings := []reading{ // elapsed time depends on the machine's load, so the other two are the sensitive ones
		{figure{name: kind + "_restart_seconds", slack: 10, share: 1}, time.Since(began).Seconds()},
		{figure{name: kind + "_restart_cpu_seconds", slack: 0.3, share: 0.5}, p.cpuSeconds(node.PID)},
		{figure{name: kind + "_restart_read_mib", slack: 32, share: 0.5}, p.number(p.proc(node.PID, "io"), "read_bytes:") / mib},
	}
	r.record(readings, p.err)
	return nil
}

// record prints and keeps a sample. An exceeded bound ends the run, before the disk or the memory fills.
func (r *run) record(readings []reading, err error) {
	if err != nil {
		r.t.Logf("%s sample skipped: %v", r.age(), err)
		return
	}
	r.mutex.Lock()
	defer r.mutex.Unlock()
	line := []byte(r.age().String())
	for _, reading := range readings {
		f := reading.figure
		if r.points[f] == nil {
			r.figures = append(r.figures, f)
		}
		r.points[f] = append(r.points[f], point{r.age(), reading.value})
		line = fmt.Appendf(line, " %s=%g", f.name, math.Round(100*reading.value)/100)
		if err := f.checkBound(r.points[f]); err != nil {
			r.t.Error(err)
			r.end()
		}
	}
	r.t.Logf("%s", line)
}

// judge prints the summary, and checks the trends of a complete run.
func (r *run) judge(complete bool) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	for _, name := range []string{"heap_mib", "clean_restart_seconds", "unclean_restart_seconds"} {
		if complete && !slices.ContainsFunc(r.figures, func(f figure) bool { return f.name == name }) {
			r.t.Errorf("%s was never measured", name)
		}
	}
	r.t.Logf("%-28s %10s %10s %10s  %s", "figure", "first", "warmed up", "last", "lower quartile of each third")
	for _, f := range r.figures {
		points := r.points[f]
		parts, warm := f.thirds(points, *duration), math.NaN()
		if len(parts[0]) > 0 {
			warm = parts[0][0]
		}
		r.t.Logf("%-28s %10.2f %10.2f %10.2f  %.2f", f.name, points[0].value, warm, points[len(points)-1].value, levels(parts))
		if err := f.verdict(points, *duration); err != nil && complete {
			r.t.Error(err)
		}
	}
}

// checkRecords reads the topics that do not expire from their start, and waits for all readers while they advance.
func (r *run) checkRecords() {
	r.follow(r.dense, 0)
	r.follow(r.table, 0)
	for _, t := range []*topic{r.dense, r.slow, r.small, r.table, r.events} {
		result := t.check()
		for advanced := time.Now(); result.Anomalies[history.Lost] > 0 && time.Since(advanced) < devcluster.Timeout && pacing.Sleep(r.t.Context(), time.Second) == nil; {
			before := result.Anomalies[history.Lost]
			if result = t.check(); result.Anomalies[history.Lost] < before {
				advanced = time.Now()
			}
		}
		r.t.Logf("%d records of %s were acknowledged", result.Acknowledged, t.Name)
		if err := result.Err(); err != nil {
			r.t.Errorf("%s: %v", t.Name, err)
		} else if result.Acknowledged == 0 {
			r.t.Errorf("%s acknowledged nothing", t.Name)
		}
	}
}
