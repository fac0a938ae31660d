package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/pacing"
)

const (
	kafkaSettings = `process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://%s,CONTROLLER://%s
controller.listener.names=CONTROLLER
controller.quorum.voters=1@%[2]s
log.dirs=%s
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
`
	// mirrorMakerSettings raise its buffers and batches, which by default would limit it further.
	mirrorMakerSettings = `clusters=a,b
a.bootstrap.servers=%s
b.bootstrap.servers=%s
a->b.enabled=true
a->b.topics=backlog
b->a.enabled=false
tasks.max=2
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
emit.heartbeats.enabled=false
emit.checkpoints.enabled=false
sync.topic.acls.enabled=false
replication.factor=1
offset-syncs.topic.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
config.storage.replication.factor=1
b.producer.batch.size=524288
b.producer.linger.ms=20
b.producer.buffer.memory=134217728
b.producer.max.request.size=4194304
b.producer.send.buffer.bytes=-1
a.consumer.max.poll.records=5000
a.consumer.receive.buffer.bytes=-1
`
)

type bench struct {
	options
	kafka   *system
	started []*system
}

// system is a process and, if it is a broker, its client.
type system struct {
	*kadm.Client
	client       *kgo.Client
	address, dir string
	process      *exec.Cmd
	// The id and the last known ends of the one topic whose lag is sampled.
	sampledID kadm.TopicID
	lastEnds  map[int32]int64
}

func (b *bench) address(n int) string { return fmt.Sprint("127.0.0.1:", b.port+n) }

func java(classpath string, arguments ...string) []string {
	return append([]string{"java", "-server", "-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-cp", classpath}, arguments...)
}

// spawn starts a process whose data is in the directory name, and waits for its Kafka listener if it has an address.
func (b *bench) spawn(ctx context.Context, name, address string, argv []string) (*system, error) {
	s := &system{address: address, dir: filepath.Join(b.dir, name), process: exec.Command(argv[0], argv[1:]...)}
	output, err := os.Create(s.dir + ".log")
	if err != nil {
		return nil, err
	}
	defer output.Close()
	s.process.Stdout, s.process.Stderr = output, output
	if err := s.process.Start(); err != nil {
		return nil, err
	}
	if b.started = append(b.started, s); address == "" {
		return s, nil
	}
	if s.client, err = kgo.NewClient(kgo.SeedBrokers(address), kgo.MetadataMinAge(10*time.Millisecond), kgo.RequestRetries(0)); err != nil {
		return nil, err
	}
	s.Client = kadm.NewClient(s.client)
	return s, devcluster.Await(ctx, name, func(ctx context.Context) error { _, err := s.ListGroups(ctx); return err })
}

func (s *system) stop() {
	if s.process.ProcessState == nil {
		_ = s.process.Process.Kill() // it may have exited
		_ = s.process.Wait()
		_ = os.RemoveAll(s.dir)
		if s.Client != nil {
			s.Close()
		}
	}
}

func (b *bench) stopAll() {
	for _, s := range b.started {
		s.stop()
	}
}

func (b *bench) startKafka(ctx context.Context) (err error) {
	config := filepath.Join(b.dir, "kafka.properties")
	if err := os.WriteFile(config, fmt.Appendf(nil, kafkaSettings, b.address(0), b.address(1), filepath.Join(b.dir, "kafka")), 0o644); err != nil {
		return err
	}
	if _, err := execute(ctx, java(b.jars, "kafka.tools.StorageTool", "format", "--cluster-id", "cmluZ2xvZy1taXJyb3ItMQ", "--config", config)); err != nil {
		return err
	}
	b.kafka, err = b.spawn(ctx, "kafka", b.address(0), java(b.jars, "kafka.Kafka", config))
	return err
}

// startRinglog starts an empty broker with default durability.
func (b *bench) startRinglog(ctx context.Context, n int) (*system, error) {
	name := fmt.Sprint("ringlog-", n)
	return b.spawn(ctx, name, b.address(n), []string{b.binary, "serve", "--data-dir", filepath.Join(b.dir, name), "--kafka-addr", b.address(n),
		"--admin-addr", "off", "--memory", fmt.Sprint(b.memory, "MiB"), "--set", "group.initial.rebalance.delay.ms=0",
		"--set", "ringlog.spare.ram.bytes=0"}) // that cache would count as resident memory
}

func (b *bench) startMirrorMaker(ctx context.Context, to *system) (*system, error) {
	config := filepath.Join(b.dir, "mm2.properties")
	if err := os.WriteFile(config, fmt.Appendf(nil, mirrorMakerSettings, b.kafka.address, to.address), 0o644); err != nil {
		return nil, err
	}
	return b.spawn(ctx, "mm2", "", java(b.mm2Jars, "org.apache.kafka.connect.mirror.MirrorMaker", config, "--clusters", "b"))
}

func execute(ctx context.Context, argv []string) ([]byte, error) {
	var stderr strings.Builder
	command := exec.CommandContext(ctx, argv[0], argv[1:]...)
	command.Stderr = &stderr
	output, err := command.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, &stderr)
	}
	return output, err
}

// ringlog runs a command against s, and returns the records per second if it reports them.
func (b *bench) ringlog(ctx context.Context, s *system, format string, arguments ...any) (float64, error) {
	argv := append([]string{b.binary}, strings.Fields(fmt.Sprintf(format, arguments...))...)
	output, err := execute(ctx, append(argv, "--json", "--timeout", "60s", "--brokers", s.address))
	if err != nil {
		return 0, err
	}
	var report struct {
		Rate float64 `json:"records_per_s"`
	}
	_ = json.Unmarshal(output, &report) // only perf has the field
	return report.Rate, nil
}

// records returns the sum of a topic's end offsets, or 0 while it is not available.
func (s *system) records(ctx context.Context, topic string) (total int64) {
	ends, _ := s.ListEndOffsets(ctx, topic)
	ends.Each(func(o kadm.ListedOffset) { total += max(o.Offset, 0) })
	return total
}

// await returns when a topic had count records, and how many it had.
func (s *system) await(ctx context.Context, topic string, count int64) (time.Time, int64, error) {
	for {
		if has := s.records(ctx, topic); has >= count {
			return time.Now(), has, nil
		}
		if err := pacing.Sleep(ctx, 10*time.Millisecond); err != nil {
			return time.Time{}, 0, err
		}
	}
}

// peakMiB returns the largest resident set size so far. It needs Linux.
func (s *system) peakMiB() (float64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.process.Process.Pid))
	if err != nil {
		return 0, err
	}
	var kib float64
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	_, err = fmt.Sscan(rest, &kib)
	return kib / 1024, err
}
