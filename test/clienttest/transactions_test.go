package clienttest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/pacing"
	"ringlog/test/kit/ringlogtest"
)

func committedReader(t *testing.T, topic string, brokers ...string) *kgo.Client {
	reader, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(reader.Close)
	return reader
}

func TestEveryClientAbortsAndCommits(t *testing.T) {
	broker := start(t)
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			createTopic(t, broker, c.name)
			succeed(t, c.run, "transact", broker.Address, c.name)
			if c.name == "kafka-go" {
				return // it can only initialize a transactional id
			}
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			records := committedReader(t, c.name, strings.Split(broker.Address, ",")...).PollFetches(ctx).Records()
			mayRepeat := *rolling && c.name == "kafkajs" // it starts over when the coordinator moves
			if len(records) != 1 || string(records[0].Value) != "committed" || records[0].Offset < 2 || records[0].Offset > 2 && !mayRepeat {
				t.Errorf("read %+v, want only the committed record at offset 2", records)
			}
		})
	}
}

func TestExactlyOnceWhileKilling(t *testing.T) {
	if _, err := os.Stat(filepath.Join(*installed, "java/java")); err != nil {
		t.Skip(noClients)
	}
	t.Run("streams", func(t *testing.T) {
		expectExactSequence(t, 0, func(brokers string) []string { return append(java("java", "ExactCount"), brokers, t.TempDir()) })
	})
	t.Run("copier", func(t *testing.T) {
		expectExactSequence(t, 20_000, func(brokers string) []string { // it stops at the log end that it finds at startup
			return append(java("java", "org.apache.kafka.tools.TransactionalMessageCopier"), strings.Fields("--broker-list "+brokers+
				" --input-topic in --input-partition 0 --output-topic out --consumer-group copier --transactional-id copier"+
				" --transaction-size 10 --enable-random-aborts"+
				" --transaction-timeout 30000")...) // at startup it waits only 60 s for the pending offsets of its predecessor
		})
	})
}

// expectExactSequence feeds 1, 2, 3, ... to an application and expects the same from it, while killing it and each broker in turn.
func expectExactSequence(t *testing.T, backlog int, program func(brokers string) []string) {
	const recordsPerPhase = 300
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	defer cancel()
	cluster := ringlogtest.StartCluster(t, 3, "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "group.initial.rebalance.delay.ms=0")
	for _, topic := range []string{"in", "out"} {
		createTopic(t, &ringlogtest.Broker{Address: cluster.Nodes[0].Kafka}, topic)
	}
	client, arguments, next := committedReader(t, "out", cluster.Brokers()...), program(strings.Join(cluster.Brokers(), ",")), 1
	feed := func(n int) {
		client.Produce(ctx, &kgo.Record{Topic: "in", Key: []byte("key"), Value: []byte(strconv.Itoa(n))}, nil)
	}
	for n := range backlog {
		feed(n + 1)
	}
	go func() {
		for n := backlog + 1; pacing.Sleep(ctx, 10*time.Millisecond) == nil; n++ {
			feed(n)
		}
	}()
	verify := func() {
		for end := next + recordsPerPhase; next < end; {
			for r := range client.PollFetches(ctx).RecordsAll() {
				if string(r.Value) != strconv.Itoa(next) {
					t.Fatalf("read %s at offset %d, want %d", r.Value, r.Offset, next)
				}
				next++
			}
			if ctx.Err() != nil {
				t.Fatalf("no output after %d records", next-1)
			}
		}
		t.Logf("%s: %d records are exact", time.Now().Format(time.TimeOnly), next-1)
	}
	for _, node := range cluster.Nodes {
		kill := launch(t, arguments)
		verify()
		node.Kill()
		verify()
		kill()
		if err := node.Start(ctx); err != nil {
			t.Fatal(err)
		}
		if err := cluster.AwaitInSync(ctx); err != nil {
			t.Fatal(err)
		}
	}
	launch(t, arguments)
	verify()
	verify() // the first may see only output from before the kill
}

// launch starts a client's program and returns a function that kills it.
func launch(t *testing.T, program []string) (kill func()) {
	command := exec.Command("./"+program[0], program[1:]...)
	command.Dir, command.Stderr = *installed, t.Output()
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	kill = func() {
		_ = command.Process.Kill()
		_ = command.Wait()
	}
	t.Cleanup(kill)
	return kill
}
