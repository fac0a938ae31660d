package tiertest

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

const noKcat = "kcat is not installed; this runs after make tools"

// Transactions span segments, so their markers lie in later objects than their first records.
func TestReadCommittedAfterLeaderChange(t *testing.T) {
	t.Parallel()
	s := startSite(t, startS3(t), 3, tiered...)
	s.producer = s.client(kgo.TransactionalID("writer"))
	var want, got strings.Builder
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
	consumer := s.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxPartitionBytes(300_000))
	for got.Len() < want.Len() {
		fetches := consumer.PollFetches(s.ctx)
		check(t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { fmt.Fprintf(&got, "%s\n", r.Value) })
	}
	if got.String() != want.String() {
		t.Error("franz-go read other records than the committed ones")
	}
	t.Run("kcat", func(t *testing.T) {
		if _, err := exec.LookPath("kcat"); err != nil {
			t.Skip(noKcat)
		}
		for position, first := range map[string]int64{"beginning": 0, fmt.Sprint("s@", firstMillis+77): 77} {
			output, err := exec.CommandContext(s.ctx, "kcat", "-C", "-e", "-b", strings.Join(s.brokers, ","), "-t", topic, "-o", position, "-X", "isolation.level=read_committed").Output()
			if rest := want.String()[int(first)*(len(value(0))+1):]; string(output) != rest {
				t.Errorf("from %s: %d bytes, want %d: %v", position, len(output), len(rest), err)
			}
		}
	})
}
