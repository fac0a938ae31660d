package queuetest

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/pacing"
	"ringlog/internal/base/porttest"
	"ringlog/internal/base/warmup"
	"ringlog/record"
	"ringlog/test/kit/ringlogtest"
)

var (
	kafkaJars = flag.String("kafka-jars", "", "directory with the jars of Apache Kafka 4.4 and its tools")
	records   = flag.Int("records", 3_000_000, "records of 100 bytes that each run of a Kafka tool reads")
	length    = flag.Duration("length", 2*time.Second, "least duration of a measurement; a Kafka tool that ends sooner runs again")
	warmMax   = flag.Duration("warm-max", 5*time.Minute, "limit on warming Kafka until its throughput is flat; 0 skips it")
	backlog   = flag.Int("backlog", 100_000_000, "records in the large backlog; the small one has a hundredth")
)

const (
	noKafka    = "needs -args -kafka-jars=DIRECTORY; `make benchmarks` installs Kafka under bin"
	benchTopic = "bench"

	kafkaProperties = `process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:%[2]d
log.dirs=%s
offsets.topic.replication.factor=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
`
)

// joinSettings keep the wait for an assignment out of the rates of both systems.
var joinSettings = []string{"group.share.min.heartbeat.interval.ms=200", "group.share.heartbeat.interval.ms=200"}

// system is a running broker.
type system struct {
	name, address string
	pid           int
	client        *kgo.Client
}

func java(b *testing.B, heap, class string, arguments ...string) *exec.Cmd {
	if *kafkaJars == "" {
		b.Skip(noKafka)
	}
	return exec.CommandContext(b.Context(), "java", append([]string{"-Xms" + heap, "-Xmx" + heap, "-XX:+UseG1GC", "-cp", filepath.Join(*kafkaJars, "*"), class}, arguments...)...)
}

func output(b *testing.B, command *exec.Cmd) string {
	text, err := command.CombinedOutput()
	if err != nil || strings.Contains(string(text), "WARNING: Exiting") {
		b.Errorf("%v: %v\n%s", command.Args, err, text)
	}
	return strings.TrimSpace(string(text))
}

func startKafka(b *testing.B) *system {
	dir, ports := b.TempDir(), porttest.Take(b, 2)
	config := filepath.Join(dir, "server.properties")
	check(b, os.WriteFile(config, []byte(fmt.Sprintf(kafkaProperties, ports[0], ports[1], filepath.Join(dir, "data"))+strings.Join(joinSettings, "\n")), 0o600))
	output(b, java(b, "256m", "kafka.tools.StorageTool", "format", "--cluster-id", "cmluZ2xvZy1xdWV1ZXMtMQ", "--config", config))
	command := java(b, "1g", "kafka.Kafka", config)
	check(b, command.Start())
	b.Cleanup(func() { killProcess(command) })
	s := &system{name: "kafka", address: fmt.Sprint("127.0.0.1:", ports[0]), pid: command.Process.Pid}
	s.client = connect(b, s.address)
	check(b, devcluster.Await(b.Context(), "Kafka", s.client.Ping))
	return s
}

func startRinglog(b *testing.B) (*system, *ringlogtest.Broker) {
	broker := ringlogtest.Start(b, ringlogtest.Options{Flags: []string{"--memory", "1GiB", "--journal-bytes", "64MiB", "--set", joinSettings[0], "--set", joinSettings[1]}})
	return &system{"ringlog", broker.Address, broker.PID(), connect(b, broker.Address)}, broker
}

// fill creates the topic with eight partitions and count records, in batches of perBatch.
func (s *system) fill(b *testing.B, count, perBatch, valueBytes int) {
	created, err := kadm.NewClient(s.client).CreateTopic(b.Context(), 8, 1, nil, benchTopic)
	check(b, err)
	var builder record.Builder
	builder.Reset(record.BuilderOptions{})
	for range perBatch {
		builder.Append(time.Now().UnixMilli(), nil, make([]byte, valueBytes))
	}
	batch, err := builder.Build()
	check(b, err)
	request := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{{Topic: benchTopic, TopicID: created.ID}}}
	for partition := range int32(8) {
		request.Topics[0].Partitions = append(request.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: partition, Records: batch})
	}
	for ; count > 0; count -= 8 * perBatch {
		check(b, devcluster.Await(b.Context(), "a produce", func(ctx context.Context) error {
			response, err := request.RequestWith(ctx, s.client.SeedBrokers()[0])
			for i := 0; err == nil && i < 8; i++ {
				err = kerr.ErrorForCode(response.Topics[0].Partitions[i].ErrorCode)
			}
			return err
		}))
	}
}

// newGroup creates a share group at the start of the topic.
func (s *system) newGroup(b *testing.B) string {
	group, starts := fmt.Sprint("bench-", time.Now().UnixNano()), kadm.Offsets{}
	for partition := range int32(8) {
		starts.AddOffset(benchTopic, partition, 0, -1)
	}
	check(b, devcluster.Await(b.Context(), "the share group", func(ctx context.Context) error {
		results, err := kadm.NewClient(s.client).AlterShareGroupOffsets(ctx, group, starts)
		if err != nil {
			return err
		}
		return results.Error()
	}))
	return group
}

func (s *system) tool(b *testing.B, class, group string) *exec.Cmd {
	return java(b, "512m", "org.apache.kafka.tools."+class, "--bootstrap-server", s.address, "--topic", benchTopic, "--group", group,
		"--num-records", strconv.Itoa(*records), "--timeout", "120000", "--hide-header")
}

// cpuSeconds is the user and system time of the broker, which Linux counts in hundredths of a second.
func (s *system) cpuSeconds(b *testing.B) float64 {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", s.pid))
	check(b, err)
	fields := strings.Fields(string(stat))
	return (number(b, fields[13]) + number(b, fields[14])) / 100
}

func number(b *testing.B, text string) float64 {
	value, err := strconv.ParseFloat(text, 64)
	check(b, err)
	return value
}

// samples are the results of all rounds, by unit.
type samples map[string][]float64

func (s samples) add(unit string, value float64) { s[unit] = append(s[unit], value) }

func (s samples) report(b *testing.B) {
	for unit, values := range s {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
		b.Logf("%s: %.1f", unit, values)
	}
}

// consumeQueue measures ShareConsumerPerformance, and returns its records per second.
func (s *system) consumeQueue(b *testing.B, results samples) float64 {
	var count, seconds, brokerSeconds, clientSeconds float64
	for count == 0 || seconds < length.Seconds() {
		command := s.tool(b, "ShareConsumerPerformance", s.newGroup(b))
		before := s.cpuSeconds(b)
		text := output(b, command)
		fields := strings.Split(text[strings.LastIndex(text, "\n")+1:], ", ") // start, end, MB, MB/s, records/s, records, ms
		if len(fields) != 7 || b.Failed() {
			b.Fatal(text)
		}
		count += number(b, fields[5])
		seconds += number(b, fields[5]) / number(b, fields[4])
		brokerSeconds += s.cpuSeconds(b) - before
		clientSeconds += (command.ProcessState.UserTime() + command.ProcessState.SystemTime()).Seconds()
	}
	results.add(s.name+"-records/s", count/seconds)
	results.add(s.name+"-broker-ns/record", brokerSeconds*1e9/count)
	results.add(s.name+"-client-ns/record", clientSeconds*1e9/count)
	return count / seconds
}

// BenchmarkShareConsumer alternates Kafka's ShareConsumerPerformance between both brokers, after warming
// them. Ringlog fsyncs acknowledgements and Kafka does not, as by default.
func BenchmarkShareConsumer(b *testing.B) {
	kafka := startKafka(b)
	ringlog, _ := startRinglog(b)
	systems := []*system{kafka, ringlog}
	for _, s := range systems {
		s.fill(b, *records, 150, 100) // 16 KiB, the Java producer's batch.size
	}
	var rates []float64
	for began := time.Now(); !warmup.Flat(rates) && time.Since(began) < *warmMax; {
		rates = append(rates, kafka.consumeQueue(b, samples{}))
	}
	if *warmMax > 0 && !warmup.Flat(rates) {
		b.Logf("not measured: Kafka is omitted, because its throughput was not flat after %v of warming", *warmMax)
		systems = []*system{ringlog}
	}
	ringlog.consumeQueue(b, samples{})
	results := samples{}
	for b.Loop() {
		for _, s := range systems {
			s.consumeQueue(b, results)
		}
	}
	results.report(b)
}

// BenchmarkOffsetCommit measures the commits of another group: alone, during ShareConsumerPerformance, and during
// ConsumerPerformance, which shows what any busy client on the same cores costs.
func BenchmarkOffsetCommit(b *testing.B) {
	s, _ := startRinglog(b)
	s.fill(b, *records, 150, 100)
	admin := kadm.NewClient(s.client)
	p99During := func(load func()) float64 {
		ctx, cancel := context.WithCancel(b.Context())
		defer cancel()
		var micros []float64
		done := make(chan error, 1)
		go func() {
			var err error
			for err == nil && (pacing.Sleep(ctx, time.Millisecond) == nil || len(micros) == 0) {
				offsets := kadm.Offsets{benchTopic: {0: {Topic: benchTopic, At: int64(len(micros)), LeaderEpoch: -1}}}
				began := time.Now()
				err = admin.CommitAllOffsets(b.Context(), "bystander", offsets)
				micros = append(micros, float64(time.Since(began).Microseconds()))
			}
			done <- err
		}()
		load()
		cancel()
		check(b, <-done)
		slices.Sort(micros)
		return micros[len(micros)*99/100]
	}
	p99During(func() {}) // creates the offsets topic
	results := samples{}
	for b.Loop() {
		results.add("idle-p99-µs", p99During(func() { <-time.After(*length) }))
		results.add("queue-load-p99-µs", p99During(func() { s.consumeQueue(b, samples{}) }))
		results.add("consumer-load-p99-µs", p99During(func() {
			for began := time.Now(); time.Since(began) < *length; {
				consumer := s.tool(b, "ConsumerPerformance", fmt.Sprint("plain-", time.Now().UnixNano()))
				consumer.Args = append(consumer.Args, "--command-property", "group.protocol=consumer") // joins at once
				output(b, consumer)
			}
		}))
	}
	results.report(b)
}

// BenchmarkBacklogMemory restarts a broker, has a worker accept half of the small backlog, and reports the broker's memory.
func BenchmarkBacklogMemory(b *testing.B) {
	sizes := []int{*backlog / 100, *backlog}
	systems, brokers := make([]*system, len(sizes)), make([]*ringlogtest.Broker, len(sizes))
	for i, size := range sizes {
		systems[i], brokers[i] = startRinglog(b)
		systems[i].fill(b, size, 1000, 0)
		brokers[i].Stop()
	}
	results := samples{}
	for b.Loop() {
		for i, s := range systems {
			brokers[i].Restart()
			worker := connect(b, s.address, kgo.ShareGroup(s.newGroup(b)), kgo.ConsumeTopics(benchTopic))
			for left := sizes[0] / 2; left > 0; {
				fetches := worker.PollFetches(b.Context())
				check(b, fetches.Err())
				left -= fetches.NumRecords()
			}
			results.add(fmt.Sprint(sizes[i], "-resident-MB"), brokers[i].Metric("process_resident_memory_bytes")/1e6)
			results.add(fmt.Sprint(sizes[i], "-heap-goal-MB"), brokers[i].Metric("go_memstats_next_gc_bytes")/1e6)
			worker.Close()
			brokers[i].Stop()
		}
	}
	results.report(b)
}
