package opstest

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/pacing"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

func TestMain(m *testing.M) { ringlogtest.QuickMain(m) }

// site is a cluster of three founding nodes, and a spare one.
type site struct {
	*devcluster.Cluster
	t     testing.TB
	spare *devcluster.Node
}

// quickSettings save CPU time in the quick tier. A test's own settings override them.
var quickSettings = []string{"ringlog.journal.bytes=1MiB", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
	"group.initial.rebalance.delay.ms=0"}

// isQuick is false for soak runs and benchmarks.
func isQuick(t testing.TB) bool {
	_, isTest := t.(*testing.T)
	return isTest && !testenv.Soak()
}

// newCluster lays out a cluster that is killed when the test ends.
func newCluster(t testing.TB, o devcluster.Options) *devcluster.Cluster {
	o.Binary, o.Dir, o.BasePort = ringlogtest.Binary(t), ringlogtest.KeptOnFailure(t), ringlogtest.ClusterPorts(t)
	defaults := []string{"ringlog.journal.bytes=4MiB"}
	if isQuick(t) {
		defaults = quickSettings
	}
	o.Settings = slices.Concat(defaults, o.Settings)
	cluster, err := devcluster.New(o)
	must(t, err)
	t.Cleanup(cluster.Kill)
	return cluster
}

func newSite(t testing.TB, settings ...string) *site {
	all := newCluster(t, devcluster.Options{Nodes: 4, Settings: append(settings, "offsets.topic.num.partitions=2")})
	for _, n := range all.Nodes {
		n.Argv = append(n.Argv, "--peers", all.Nodes[0].Peer+","+all.Nodes[1].Peer+","+all.Nodes[2].Peer)
	}
	return &site{&devcluster.Cluster{Nodes: all.Nodes[:3]}, t, all.Nodes[3]}
}

func startSite(t testing.TB, settings ...string) *site {
	s := newSite(t, settings...)
	must(t, s.Start(t.Context()))
	return s
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (s *site) argv(line string) []string {
	return slices.Concat([]string{ringlogtest.Binary(s.t)}, strings.Fields(line), []string{"--timeout", "1m", "--brokers", strings.Join(s.Brokers(), ",")})
}

func (s *site) command(ctx context.Context, argv []string) *exec.Cmd {
	command := exec.CommandContext(ctx, argv[0], argv[1:]...)
	if isQuick(s.t) { // a short-lived process otherwise spends much of its CPU time on waking idle threads
		command.Env = append(os.Environ(), "GOMAXPROCS=1")
	}
	return command
}

func (s *site) exec(argv []string) (string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), devcluster.Timeout)
	defer cancel()
	output, err := s.command(ctx, argv).CombinedOutput()
	return string(output), err
}

// run expects a command to succeed and to print want.
func (s *site) run(line, want string) string {
	s.t.Helper()
	output, err := s.exec(s.argv(line))
	if err != nil || !strings.Contains(output, want) {
		s.t.Fatalf("%s: %v, want %q in:\n%s", line, err, want, output)
	}
	return output
}

// fails expects a command to fail and to print want.
func (s *site) fails(argv []string, want string) {
	s.t.Helper()
	if output, err := s.exec(argv); err == nil || !strings.Contains(output, want) {
		s.t.Fatalf("%s: %v, want a failure with %q:\n%s", argv[1:], err, want, output)
	}
}

// failsAtTimeout is fails for a command that keeps trying until its --timeout.
func (s *site) failsAtTimeout(line, want string) {
	s.t.Helper()
	testenv.WithGrowingTimeout(s.t, 500*time.Millisecond, func(timeout time.Duration) error {
		output, err := s.exec(append(s.argv(line), "--timeout", timeout.String()))
		if err == nil {
			s.t.Fatalf("%s succeeded:\n%s", line, output)
		}
		if !strings.Contains(output, want) {
			return fmt.Errorf("%s: %v, want a failure with %q:\n%s", line, err, want, output)
		}
		return nil
	})
}

// awaitCommand is devcluster.Await for a check that launches a process. It backs off faster, because each launch costs
// more CPU time than a second of an idle cluster.
func (s *site) awaitCommand(what string, check func(context.Context) error) {
	s.t.Helper()
	pause := 100 * time.Millisecond
	must(s.t, devcluster.Await(s.t.Context(), what, func(ctx context.Context) error {
		err := check(ctx)
		if err != nil {
			_ = pacing.Sleep(ctx, pause)
			pause = min(2*pause, time.Second)
		}
		return err
	}))
}

// eventually repeats a command until it prints want.
func (s *site) eventually(line, want string) {
	s.t.Helper()
	s.awaitCommand(want, func(context.Context) error {
		if output, _ := s.exec(s.argv(line)); !strings.Contains(output, want) {
			return fmt.Errorf("%s: %s", line, output)
		}
		return nil
	})
}

func runJSON[T any](s *site, line string) (value T) {
	s.t.Helper()
	must(s.t, json.Unmarshal([]byte(s.run(line+" --json", "")), &value))
	return value
}

func (s *site) client(options ...kgo.Opt) *kgo.Client {
	defaults := []kgo.Opt{kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchMaxBytes(128 << 10)}
	options = append(defaults, options...) // the last value wins
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.Brokers()...), kgo.MetadataMinAge(20*time.Millisecond), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	must(s.t, err)
	s.t.Cleanup(client.Close)
	return client
}

// createTopic creates a topic with the default replication factor, without launching a command. Configs are name=value.
func (s *site) createTopic(topic string, partitions int32, configs ...string) {
	s.t.Helper()
	values := map[string]*string{}
	for _, config := range configs {
		name, value, _ := strings.Cut(config, "=")
		values[name] = &value
	}
	admin := kadm.NewClient(s.client())
	defer admin.Close()
	admin.SetTimeoutMillis(60_000)
	_, err := admin.CreateTopic(s.t.Context(), partitions, -1, values, topic)
	must(s.t, err)
}

func (s *site) fill(topic string, records, bytes int) {
	batch, value := make([]*kgo.Record, records), make([]byte, bytes)
	for i := range batch {
		batch[i] = &kgo.Record{Topic: topic, Value: value}
	}
	must(s.t, s.client().ProduceSync(s.t.Context(), batch...).FirstErr())
}

// assign reassigns partition 0.
func (s *site) assign(topic string, replicas ...int32) {
	s.t.Helper()
	response, err := kadm.NewClient(s.client()).AlterPartitionAssignments(s.t.Context(), kadm.AlterPartitionAssignmentsReq{topic: {0: replicas}})
	must(s.t, err)
	must(s.t, response.Error())
}

// load produces until verify is called, which checks that no produce failed and that each record is stored once.
func (s *site) load(topic string) (verify func()) {
	client, done := s.client(), make(chan error, 1)
	ctx, stop := context.WithCancel(s.t.Context())
	var sent []string
	go func() {
		var err error
		for err == nil && pacing.Sleep(ctx, 5*time.Millisecond) == nil {
			sent = append(sent, fmt.Sprintf("%08d", len(sent)))
			err = client.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic, Value: []byte(sent[len(sent)-1])}).FirstErr()
		}
		done <- err
	}()
	return func() {
		s.t.Helper()
		stop()
		must(s.t, <-done)
		stored := slices.Sorted(strings.FieldsSeq(s.run("consume "+topic+" --until end", "")))
		if len(sent) == 0 || !slices.Equal(stored, sent) {
			s.t.Fatalf("the %d stored records differ from the %d acknowledged ones", len(stored), len(sent))
		}
	}
}
