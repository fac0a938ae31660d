package clienttest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/broker/mirror"
	"ringlog/internal/base/porttest"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/mirrortest"
)

// kafkaProperties do not fsync, which is enough for kill -9.
const kafkaProperties = `process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:%[2]d
log.dirs=%s
offsets.topic.replication.factor=1
offsets.topic.num.partitions=2
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=2
transaction.abort.timed.out.transaction.cleanup.interval.ms=1000
group.initial.rebalance.delay.ms=0
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
share.coordinator.state.topic.num.partitions=2
group.share.min.heartbeat.interval.ms=200
group.share.heartbeat.interval.ms=200
log.cleaner.backoff.ms=200
log.cleaner.dedupe.buffer.size=8000000
log.initial.task.delay.ms=100
log.flush.start.offset.checkpoint.interval.ms=100
`

// startKafka runs Apache Kafka from the Java client's libraries. restart kills it and starts it again.
func startKafka(t *testing.T) (site *mirrortest.Site, restart func()) {
	requireClient(t, java("java", ""))
	ports, config := porttest.Take(t, 2), filepath.Join(t.TempDir(), "kafka.properties")
	site = mirrortest.NewSite(t, ringlogtest.Binary(t), fmt.Sprint("127.0.0.1:", ports[0]))
	site.Check(os.WriteFile(config, fmt.Appendf(nil, kafkaProperties, ports[0], ports[1], t.TempDir()), 0o644))
	succeed(t, java("java", "kafka.tools.StorageTool"), "format", "--cluster-id", "cmluZ2xvZy1taXJyb3ItMQ", "--config", config)
	kill := func() {}
	restart = func() {
		kill()
		kill = launch(t, append(java("java", "kafka.Kafka"), config))
		site.Until("Kafka", func() error { _, err := site.Admin.ListGroups(site.Ctx); return err })
	}
	restart()
	return site, restart
}

func TestMigrationFromKafka(t *testing.T) {
	kafka, restartKafka := startKafka(t)
	cluster := ringlogtest.StartCluster(t, 3, "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "group.initial.rebalance.delay.ms=0", "log.cleaner.backoff.ms=200")
	ringlog := mirrortest.NewSite(t, ringlogtest.Binary(t), cluster.Brokers()...)
	w := mirrortest.NewWorkload(kafka)
	kafka.StartQueue()
	ringlog.Copy(kafka)
	ringlog.AwaitState("plain", mirror.StateMirroring)
	w.Write()
	cluster.Nodes[0].Kill()
	restartKafka()
	w.Write()
	ringlog.Check(cluster.Nodes[0].Start(ringlog.Ctx))
	t.Log("brokers were killed on both sides")

	const half = 200
	feed := func(site *mirrortest.Site, from, to int) {
		client := site.Client()
		for n := from; n <= to; n++ {
			site.Check(client.ProduceSync(site.Ctx, &kgo.Record{Topic: "in", Partition: int32(n % 2), Key: []byte("key"), Value: fmt.Append(nil, n)}).FirstErr())
		}
	}
	counted := func(site *mirrortest.Site, upTo int) {
		reader := committedReader(t, "out", strings.Split(site.Brokers, ",")...)
		for next := 1; next <= upTo; site.Check(site.Ctx.Err()) {
			for r := range reader.PollFetches(site.Ctx).RecordsAll() {
				if string(r.Value) != fmt.Sprint(next) {
					t.Fatalf("Streams wrote %s at offset %d, want %d", r.Value, r.Offset, next)
				}
				next++
			}
		}
	}
	kafka.CreateTopic("in", 2)
	kafka.CreateTopic("out", 1)
	feed(kafka, 1, half)
	stopStreams := launch(t, append(java("java", "ExactCount"), kafka.Brokers, t.TempDir()))
	consumed := succeed(t, java("java", "Client"), "read", kafka.Brokers, "in", "billing", fmt.Sprint(half/2))
	counted(kafka, half)
	feed(kafka, half+1, half+half/2) // Streams is killed with work in progress
	stopStreams()

	promote := exec.Command(ringlogtest.Binary(t), "mirror", "promote", mirrortest.Name, "--brokers", ringlog.Brokers, "--timeout", "60s")
	output, err := promote.CombinedOutput()
	t.Logf("%s", output)
	ringlog.Check(err)
	w.AwaitStart(ringlog)
	w.Compare(ringlog)
	ringlog.FinishQueue()

	feed(ringlog, half+half/2+1, 2*half)
	launch(t, append(java("java", "ExactCount"), ringlog.Brokers, t.TempDir()))
	consumed += succeed(t, java("java", "Client"), "read", ringlog.Brokers, "in", "billing", fmt.Sprint(2*half-half/2))
	if lines := strings.Split(strings.TrimSpace(consumed), "\n"); len(lines) != 2*half || len(slices.Compact(slices.Sorted(slices.Values(lines)))) != 2*half {
		t.Errorf("the group skipped or repeated records:\n%s", consumed)
	}
	counted(ringlog, 2*half)
	ringlog.Until("Streams to finish its input", func() error {
		lag, err := ringlog.Admin.Lag(ringlog.Ctx, "exact")
		if left := lag["exact"].Lag.TotalByTopic()["in"].Lag; err == nil && left > 0 {
			err = fmt.Errorf("%d records are left", left)
		}
		return err
	})
	feed(ringlog, 2*half+1, 2*half+1)
	counted(ringlog, 2*half+1)
	if counts := slices.DeleteFunc(ringlog.Read("out")[0], func(r *kgo.Record) bool { return r.Attrs.IsControl() }); len(counts) != 2*half+1 {
		t.Errorf("Streams counted %d of %d records", len(counts), 2*half+1)
	}
}
