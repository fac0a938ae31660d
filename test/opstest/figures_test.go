package opstest

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
)

var (
	sampleLine  = regexp.MustCompile(`(?m)^(ringlog_\w+)(?:\{(.*)\})? (\S+)$`)
	counterName = regexp.MustCompile(`^\w+_(total|bucket|count|sum)\{`)
)

// scrape returns the series of all nodes, with the labels that Prometheus adds.
func (s *site) scrape() map[string]float64 {
	series := map[string]float64{}
	for _, n := range s.Nodes {
		response, err := http.Get("http://" + n.Admin + "/metrics")
		must(s.t, err)
		text, err := io.ReadAll(response.Body)
		response.Body.Close()
		must(s.t, err)
		for _, line := range sampleLine.FindAllStringSubmatch(string(text), -1) {
			value, err := strconv.ParseFloat(line[3], 64)
			must(s.t, err)
			series[fmt.Sprintf(`%s{instance="%d",job="ringlog",%s}`, line[1], n.ID, line[2])] = value
		}
	}
	return series
}

// expectAlerts has promtool evaluate the alert rules after two hours in which gauges stay as in the second scrape, and
// counters grow each second as they did between the two. Alerts about the speed of this machine are left out.
func (s *site) expectAlerts(promtool string, before, after map[string]float64, want ...string) {
	s.t.Helper()
	rules, err := filepath.Abs("../../monitoring/alerts.yaml")
	must(s.t, err)
	text, err := os.ReadFile(rules)
	must(s.t, err)
	var test strings.Builder
	fmt.Fprintf(&test, "rule_files: [%q]\nevaluation_interval: 4m\ntests:\n- interval: 1m\n  input_series:\n", rules)
	for name, value := range after {
		if family, _, _ := strings.Cut(name, "{"); !strings.Contains(string(text), family) || strings.HasSuffix(family, "_bucket") {
			continue
		}
		step := 0.0
		if counterName.MatchString(name) {
			step = 60 * (value - before[name])
		}
		values := fmt.Sprintf("%f+%fx120", value, step)
		if strings.Contains(values, "Inf") {
			values = strings.Repeat("Inf ", 121)
		}
		fmt.Fprintf(&test, "  - {series: %q, values: %q}\n", name, values)
	}
	test.WriteString("  promql_expr_test:\n  - eval_time: 2h\n    expr: count by (alertname) (ALERTS{alertname!='RinglogDiskHangs'})\n    exp_samples: [")
	for _, name := range want {
		fmt.Fprintf(&test, `{labels: '{alertname="%s"}', value: 1},`, name)
	}
	path := filepath.Join(s.t.TempDir(), "test.yaml")
	must(s.t, os.WriteFile(path, []byte(test.String()+"]\n"), 0o600))
	if output, err := exec.Command(promtool, "test", "rules", path).CombinedOutput(); err != nil {
		s.t.Errorf("%v\n%s", err, output)
	}
}

const withoutPromtool = "there is no promtool in PATH or bin: `make tools` installs it on Debian, where `make check-rest` runs this test"

func TestAlertsOfARealCluster(t *testing.T) {
	t.Parallel()
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		promtool, err = exec.LookPath("../../bin/promtool")
	}
	if err != nil {
		t.Skip(withoutPromtool)
	}
	s := startSite(t, "ringlog.lag.interval.ms=20", "group.initial.rebalance.delay.ms=0")
	must(t, s.AwaitInSync(t.Context()))
	s.run("topic create orders --partitions 12", "created")
	member := s.client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	producer, err := kgo.NewClient(kgo.SeedBrokers(s.Brokers()...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing())
	must(t, err)
	defer producer.Close()
	// load sends batches of 20 records to each partition, which the group consumes.
	load := func(batches int, partitions ...int32) map[string]float64 {
		for range batches {
			for i := range 20 * len(partitions) {
				producer.Produce(t.Context(), &kgo.Record{Topic: "orders", Partition: partitions[i/20], Value: []byte("v")}, nil)
			}
			must(t, producer.Flush(t.Context()))
		}
		ctx, cancel := context.WithTimeout(t.Context(), devcluster.Timeout)
		defer cancel()
		for left := 20 * batches * len(partitions); left > 0; {
			fetches := member.PollFetches(ctx)
			must(t, fetches.Err())
			left -= fetches.NumRecords()
		}
		must(t, member.CommitUncommittedOffsets(ctx))
		must(t, s.AwaitInSync(ctx))
		return s.scrape()
	}
	all := []int32{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}
	warm := load(1, all...)
	even := load(30, all...)
	s.expectAlerts(promtool, warm, even)
	s.expectAlerts(promtool, even, load(150, 5), "RinglogUnevenTopic")
}

func TestCountersDoNotFallWhenAReplicaMoves(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	must(t, s.AwaitInSync(t.Context()))
	s.run("topic create orders --partitions 6 --replication-factor 1", "created")
	before := map[string]float64{}
	for _, node := range []int32{1, 2, 1} {
		s.assign("orders", node)
		must(t, devcluster.Await(t.Context(), "the move", func(ctx context.Context) error {
			moving, err := kadm.NewClient(s.client()).ListPartitionReassignments(ctx, kadm.TopicsSet{"orders": {0: {}}})
			if err == nil && len(moving["orders"]) > 0 {
				err = fmt.Errorf("%v", moving)
			}
			return err
		}))
		for _, records := range []int{0, 60} {
			s.fill("orders", records, 10)
			after := s.scrape()
			for name, value := range after {
				if counterName.MatchString(name) && value < before[name] {
					t.Errorf("after a move to node %d, %s fell from %v to %v", node, name, before[name], value)
				}
			}
			maps.Copy(before, after)
		}
	}
	received := 0.0
	for _, n := range s.Nodes {
		received += before[fmt.Sprintf(`ringlog_topic_received_records_total{instance="%d",job="ringlog",topic="orders"}`, n.ID)]
	}
	if received != 180 {
		t.Errorf("the nodes have counted %v of 180 records", received)
	}
}

func TestFirstCommandsOnAClusterOfOne(t *testing.T) {
	t.Parallel()
	s := &site{Cluster: ringlogtest.StartCluster(t, 1, "offsets.topic.num.partitions=1"), t: t}
	if output := s.run("topic create orders", "created"); strings.Contains(output, "warning") {
		t.Errorf("a topic with defaults: %s", output)
	}
	s.run("topic create strict --config min.insync.replicas=2", "warning")

	s.fill("orders", 500, 10)
	offsets := kadm.Offsets{}
	offsets.AddOffset("orders", 0, 100, -1)
	must(t, kadm.NewClient(s.client()).CommitAllOffsets(t.Context(), "billing", offsets))
	if output := s.run("lag --interval 10ms --admin=", "billing"); !strings.Contains(output, "cannot tell yet") || strings.Contains(output, "never") {
		t.Errorf("a rate without commits:\n%s", output)
	}

	// The container image has no temporary directory.
	verify := exec.Command(ringlogtest.Binary(t), "dump", "--verify", "--live", "--data-dir", s.Nodes[0].DataDir)
	verify.Env = append(os.Environ(), "TMPDIR="+filepath.Join(t.TempDir(), "absent"))
	if output, err := verify.CombinedOutput(); err != nil && runtime.GOOS == "linux" {
		t.Errorf("%v\n%s", err, output)
	}
}
