package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/pacing"
)

const (
	nodes              = 3
	partitionsPerTopic = 12
	// clockTicks is the unit of CPU time in /proc, per second.
	clockTicks = 100
)

// trial is one pass through the steps, on a cluster of its own.
type trial struct {
	*options
	binary     string
	partitions int
	record     func(row string, value float64)

	cluster *devcluster.Cluster
	topics  []string
}

func (t *trial) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, t.limit)
	defer cancel()
	dir, err := os.MkdirTemp(t.dir, "scalebench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	count := nodes
	if t.stored != nil {
		count = 1
	}
	t.cluster, err = devcluster.New(devcluster.Options{
		Binary: t.binary, Dir: dir, Nodes: count, BasePort: t.port, MemoryBytes: int64(count*t.memory) << 20,
		// The cache in spare RAM would count as resident memory.
		Settings: append([]string{fmt.Sprint("profiling=", t.profiles != "" || t.stored != nil), "ringlog.spare.ram.bytes=0"}, t.settings...),
	})
	if err != nil {
		return err
	}
	defer t.keepLogs()
	defer t.cluster.Kill()
	if err := t.cluster.Start(ctx); err != nil {
		return err
	}
	if t.stored != nil {
		return t.full(ctx)
	}
	for i := range t.partitions / partitionsPerTopic {
		t.topics = append(t.topics, fmt.Sprintf("topic-%05d", i))
	}
	for i, s := range steps {
		if i > 0 && !slices.Contains(t.steps, s.name) {
			continue
		}
		stop := t.profile(ctx, s.name)
		err := s.run(t, ctx)
		if stop(); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return errors.Join(t.countLines("ISR removals in all steps", isrRemovals...), t.countLines("Shutdowns that timed out", `msg="graceful shutdown timed out"`))
}

// command runs the binary as a client of the cluster.
func (t *trial) command(ctx context.Context, arguments ...string) error {
	command := exec.CommandContext(ctx, t.binary, append(arguments, "--brokers", strings.Join(t.cluster.Brokers(), ","), "--timeout", "1m")...)
	return runQuietly(command)
}

// runQuietly discards standard output, and adds standard error to a failure.
func runQuietly(command *exec.Cmd) error {
	var complaints bytes.Buffer
	command.Stderr = &complaints
	if err := command.Run(); err != nil {
		return fmt.Errorf("%s %.20s: %w: %.1000s", command.Args[0], command.Args[1], err, complaints.Bytes())
	}
	return nil
}

func (t *trial) withClient(use func(*kgo.Client, *kadm.Client) error) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(t.cluster.Brokers()...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.MaxBufferedRecords(t.partitions), kgo.UnknownTopicRetries(-1))
	if err != nil {
		return err
	}
	defer client.Close()
	return use(client, kadm.NewClient(client))
}

// measure runs work and returns the seconds that it took, and the mean CPU seconds of a broker.
func (t *trial) measure(work func() error) (seconds, cpu float64, err error) {
	before, err := t.cpuSeconds()
	if err != nil {
		return 0, 0, err
	}
	began := time.Now()
	if err := work(); err != nil {
		return 0, 0, err
	}
	seconds = time.Since(began).Seconds()
	after, err := t.cpuSeconds()
	return seconds, after - before, err
}

// cpuSeconds is the user and system time of a broker since its startup.
func (t *trial) cpuSeconds() (float64, error) {
	ticks, err := t.meanStat(14, 15)
	return ticks / clockTicks, err
}

func (t *trial) residentMiB() (float64, error) {
	pages, err := t.meanStat(24)
	return pages * float64(os.Getpagesize()) / (1 << 20), err
}

// meanStat adds fields of /proc/PID/stat, numbered as in proc(5), and returns the mean over the nodes.
func (t *trial) meanStat(numbers ...int) (mean float64, err error) {
	for _, n := range t.cluster.Nodes {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.PID))
		if err != nil {
			return 0, fmt.Errorf("node %d: %w; its log ends with:\n%s", n.ID, err, n.LogTail(5))
		}
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		for _, number := range numbers {
			value, err := strconv.ParseFloat(fields[number-3], 64)
			if err != nil {
				return 0, err
			}
			mean += value / nodes
		}
	}
	return mean, nil
}

// isrRemovals are the log messages of a replica that leaves an ISR while its broker is not fenced.
var isrRemovals = []string{"removing a lagging follower from the ISR", "leaving the ISR because"}

// countLines records how often the nodes have logged any of the messages.
func (t *trial) countLines(row string, messages ...string) error {
	count := 0
	for _, n := range t.cluster.Nodes {
		text, err := os.ReadFile(n.Log)
		if err != nil {
			return err
		}
		for _, message := range messages {
			count += bytes.Count(text, []byte(message))
		}
	}
	t.record(row, float64(count))
	return nil
}

func (t *trial) keepLogs() {
	for _, n := range t.cluster.Nodes {
		if text, err := os.ReadFile(n.Log); err == nil && t.profiles != "" {
			_ = os.WriteFile(filepath.Join(t.profiles, fmt.Sprintf("%d-node-%d.log", t.partitions, n.ID)), text, 0o644)
		}
	}
}

// profile saves CPU profiles of node 1, a second each, until stop is called. go tool pprof merges them.
func (t *trial) profile(ctx context.Context, step string) (stop func()) {
	if t.profiles == "" {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var saving sync.WaitGroup
	saving.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			if t.saveProfile(filepath.Join(t.profiles, fmt.Sprintf("%d-%s-%03d.pprof", t.partitions, step, i))) != nil {
				_ = pacing.Sleep(ctx, 200*time.Millisecond) // the node is restarting
			}
		}
	})
	return func() { cancel(); saving.Wait() }
}

func (t *trial) saveProfile(path string) error {
	client := http.Client{Timeout: time.Minute}
	response, err := client.Get("http://" + t.cluster.Nodes[0].Admin + "/debug/pprof/profile?seconds=1")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return errors.Join(err, errors.New(response.Status))
	}
	return os.WriteFile(path, data, 0o644)
}
