package tiertest

import (
	"flag"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	noKcat = "kcat is not installed; this runs after make tools"
	noJava = "Kafka's Java client is not installed; make tier runs this"
)

var javaClient = flag.String("java", "", "the directory with Kafka's Java client, from tools/install-clients.sh")

// Transactions span segments, so their markers lie in later objects than their first records.
func TestReadCommittedAfterLeaderChange(t *testing.T) {
	t.Parallel()
	s := startSite(t, startS3(t), 3, tiered...)
	s.producer = s.client(kgo.TransactionalID("writer"))
	var want strings.Builder
	for _, commit := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		check(t, s.producer.BeginTransaction())
		for i := int64(0); i < 150 && commit; i++ {
			fmt.Fprintln(&want, value(s.produced+i))
		}
		s.produce(150)
		check(t, s.producer.EndTransaction(s.ctx, commit))
	}
	s.awaitRemote()
	s.leader().Kill()
	for _, fetchBytes := range []int32{300_000, 8 << 20} { // part of a block, then several
		var got strings.Builder
		consumer := s.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxPartitionBytes(fetchBytes))
		for got.Len() < want.Len() {
			fetches := consumer.PollFetches(s.ctx)
			check(t, fetches.Err())
			fetches.EachRecord(func(r *kgo.Record) { fmt.Fprintf(&got, "%s\n", r.Value) })
		}
		if got.String() != want.String() {
			t.Error("franz-go read other records than the committed ones")
		}
	}
	brokers := strings.Join(s.brokers, ",")
	t.Run("kcat", func(t *testing.T) {
		if _, err := exec.LookPath("kcat"); err != nil {
			t.Skip(noKcat)
		}
		s.expectPrinted(t, want.String(), "kcat", "-C", "-e", "-b", brokers, "-t", topic, "-X", "isolation.level=read_committed", "-o")
	})
	t.Run("java", func(t *testing.T) {
		if *javaClient == "" {
			t.Skip(noJava)
		}
		s.expectPrinted(t, want.String(), "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", *javaClient+"/classes:"+*javaClient+"/lib/*", "ReadCommitted", brokers, topic)
	})
}

// expectPrinted runs a consumer from the start and from a timestamp. The position is its last argument.
func (s *site) expectPrinted(t *testing.T, want, program string, args ...string) {
	for position, first := range map[string]int{"beginning": 0, fmt.Sprint("s@", firstMillis+77): 77} {
		output, err := exec.CommandContext(s.ctx, program, append(args, position)...).Output()
		if rest := want[first*(len(value(0))+1):]; string(output) != rest {
			t.Errorf("from %s: %d bytes, want %d: %v", position, len(output), len(rest), err)
		}
	}
}
