package mirrortest

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker/mirror"
	"ringlog/record"
)

func TestSourceWithoutTopicIDs(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	_, west := standalone(t)
	for _, topic := range []string{"a", "b"} {
		east.CreateTopic(topic, 1)
		write(east, east.Client(), topic, topic)
	}
	var upgraded, byID atomic.Bool
	west.Copy(proxy(east, func(response kmsg.Response) {
		metadata, ok := response.(*kmsg.MetadataResponse)
		if !ok {
			byID.Store(response.GetVersion() >= 13)
		}
		for i := 0; ok && !upgraded.Load() && i < len(metadata.Topics); i++ {
			metadata.Topics[i].TopicID = [16]byte{}
		}
	}))
	west.AwaitEnd("a", 1)
	west.AwaitEnd("b", 1)
	upgraded.Store(true)
	west.Await("a", func(mirror.TopicStatus) bool { return byID.Load() })
	write(east, east.Client(), "a", "c")
	west.AwaitEnd("a", 2)
	expect(west, "a", "0:a 1:c")
	expect(west, "b", "0:b")
}

func TestQuotaOfTheSourceIsNoOutage(t *testing.T) {
	t.Parallel()
	source, east := standalone(t)
	_, west := standalone(t)
	east.CreateTopic("t", 1)
	var exceeded atomic.Bool
	west.Copy(proxy(east, func(response kmsg.Response) {
		if fetch, ok := response.(*kmsg.FetchResponse); ok && exceeded.Load() {
			fetch.Topics, fetch.ThrottleMillis = nil, 600_000 // Kafka withholds all partitions
		}
	}))
	west.AwaitEnd("t", 0)
	exceeded.Store(true)
	write(east, east.Client(), "t", "a", "b")
	west.Await("t", func(s mirror.TopicStatus) bool {
		return s.State == mirror.StateMirroring && *s.LagRecords == 2 && strings.Contains(s.Detail, "quota")
	})
	source.Kill()
	west.AwaitState("t", mirror.StateUnreachable)
}

func TestPurgesAreFollowedAfterAGap(t *testing.T) {
	t.Parallel()
	const topic = "counts-repartition"
	_, east := standalone(t)
	_, west := standalone(t, "ringlog.salvage.max.bytes=1")
	east.CreateTopic(topic, 1, "retention.ms=-1")
	write(east, east.Client(), topic, "a")
	west.Copy(east)
	west.AwaitEnd(topic, 1)
	west.Mirror("pause")
	write(east, east.Client(), topic, "b", "c", "d")
	_, err := east.Admin.DeleteRecords(east.Ctx, offsetOf(topic, 2))
	east.Check(err)
	west.Mirror("resume")
	west.AwaitEnd(topic, 4)
	expect(west, topic, "0:a 2:c 3:d")
	_, err = east.Admin.DeleteRecords(east.Ctx, offsetOf(topic, 3))
	east.Check(err)
	west.Await(topic, func(s mirror.TopicStatus) bool { return strings.Contains(s.Detail, "deletions are not followed") })
	expect(west, topic, "0:a 2:c 3:d")
	_, err = west.Admin.AlterBrokerConfigs(west.Ctx, []kadm.AlterConfig{{Name: "ringlog.salvage.max.bytes", Value: new("1000000")}})
	west.Check(err)
	west.Await(topic, func(s mirror.TopicStatus) bool { return s.Detail == "" })
	west.Until("the second purge", func() error {
		if first := west.Read(topic)[0][0].Offset; first != 3 {
			return fmt.Errorf("the copy starts at %d", first)
		}
		return nil
	})
	expectNotes(west, []string{west.Command("salvage export " + topic)}, `"a"`)
}

func TestTopicThatIsRecreatedBetweenFetchesByName(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	_, west := standalone(t)
	for _, topic := range []string{"longer", "equal"} {
		east.CreateTopic(topic, 1)
		write(east, east.Client(), topic, "a")
	}
	var hold atomic.Bool
	held, released := make(chan struct{}), make(chan struct{})
	west.Copy(proxy(east, func(response kmsg.Response) {
		if metadata, ok := response.(*kmsg.MetadataResponse); ok {
			for i := range metadata.Topics {
				metadata.Topics[i].TopicID = [16]byte{}
			}
		} else if hold.Swap(false) {
			close(held)
			<-released
		}
	}), "--interval", "1m")
	west.AwaitEnd("longer", 1)
	west.AwaitEnd("equal", 1)
	hold.Store(true)
	<-held
	for topic, values := range map[string][]string{"longer": {"x", "y"}, "equal": {"x"}} {
		_, err := east.Admin.DeleteTopic(east.Ctx, topic)
		east.Check(err)
		east.CreateTopic(topic, 1)
		write(east, east.Client(), topic, values...)
	}
	close(released)
	if _, err := west.Try("promote", "--topics", "equal", "--give-up-after", "0"); !strings.Contains(fmt.Sprint(err), "equal-0") {
		t.Errorf("promoting the copy of another topic: %v", err)
	}
	west.Await("longer", func(s mirror.TopicStatus) bool { return s.State == mirror.StateDiverged || s.Partitions[0].End > 1 })
	expect(west, "longer", "0:a")
}

func TestRetentionThatOvertakesEveryAudit(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	_, west := standalone(t)
	east.CreateTopic("t", 1, "cleanup.policy=compact,delete", "delete.retention.ms=0")
	client := east.Client(kgo.DefaultProduceTopic("t"))
	put := func(count int) {
		for range count {
			east.Check(client.ProduceSync(east.Ctx, kgo.KeyStringRecord("k", "v")).FirstErr())
		}
	}
	put(1)
	var reads, start atomic.Int64
	west.Copy(proxy(east, func(response kmsg.Response) {
		fetch, ok := response.(*kmsg.FetchResponse)
		if !ok || len(fetch.Topics) == 0 {
			return
		}
		part := &fetch.Topics[0].Partitions[0]
		if batch, rest, err := record.Next(part.RecordBatches); err == nil && len(rest) > 0 && batch.BaseOffset() > 0 {
			if part.RecordBatches = rest; reads.Add(1)%2 == 0 { // as if compacted; each second read is an audit's
				east.Admin.DeleteRecords(east.Ctx, offsetOf("t", 2+start.Add(1)))
			}
		}
	}))
	west.AwaitEnd("t", 1)
	west.Mirror("pause")
	put(11)
	_, err := east.Admin.DeleteRecords(east.Ctx, offsetOf("t", 2))
	east.Check(err)
	west.Mirror("resume")
	if west.AwaitEnd("t", 12); start.Load() == 0 || start.Load() > 4 {
		t.Errorf("the copy took %d audits", start.Load())
	}
}

// begin opens a transaction with one record, whose value is the transactional id.
func begin(s *Site, topic, id string) *kgo.Client {
	client := s.Client(kgo.TransactionalID(id), kgo.TransactionTimeout(5*time.Minute))
	s.Check(client.BeginTransaction())
	write(s, client, topic, id)
	return client
}

// openTwo opens more transactions than a gap of one offset can abort.
func openTwo(s *Site, topic string) (abort func()) {
	first, second := begin(s, topic, "first"), begin(s, topic, "second")
	return func() {
		s.Check(first.EndTransaction(s.Ctx, kgo.TryAbort))
		s.Check(second.EndTransaction(s.Ctx, kgo.TryAbort))
	}
}

func TestPurgeDuringTransactionsIsAGap(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	target, west := standalone(t)
	east.CreateTopic("t", 1, "retention.ms=-1")
	write(east, east.Client(), "t", "a")
	aborted, spanning := begin(east, "t", "aborted"), begin(east, "t", "spanning")
	west.Copy(east)
	west.AwaitEnd("t", 3)
	west.Mirror("pause")
	east.Check(aborted.EndTransaction(east.Ctx, kgo.TryAbort))
	east.Check(aborted.BeginTransaction())
	write(east, aborted, "t", "b", "c", "d")
	write(east, spanning, "t", "e")
	east.Check(aborted.EndTransaction(east.Ctx, kgo.TryCommit))
	east.Check(spanning.EndTransaction(east.Ctx, kgo.TryCommit))
	east.Read("t")
	_, err := east.Admin.DeleteRecords(east.Ctx, offsetOf("t", 6))
	east.Check(err)
	west.Mirror("resume")
	west.AwaitEnd("t", 10)
	if p := west.AwaitState("t", mirror.StateMirroring).Partitions[0]; p.LostRecords != 5 || p.LostFrom != 1 || p.LostTo != 5 {
		t.Fatalf("the gap is reported as %+v", p)
	}
	expect(west, "t", "0:a 6:d 7:e")
	target.Kill()
	target.Restart()
	west.AwaitEnd("t", 10)
	west.rejects("--accept-gaps", "promote", "--give-up-after", "0")
	west.Mirror("promote", "--accept-gaps")
	expect(west, "t", "0:a 6:d 7:e")
}

// firstBatchOnly makes a small log take many responses.
func firstBatchOnly(response kmsg.Response) {
	if fetch, ok := response.(*kmsg.FetchResponse); ok {
		for _, topic := range fetch.Topics {
			if batch, _, err := record.Next(topic.Partitions[0].RecordBatches); err == nil {
				topic.Partitions[0].RecordBatches = batch
			}
		}
	}
}

func TestCompactedCopyStopsOnlyForAMissedTombstone(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	_, west := standalone(t)
	east.CreateTopic("t", 1, "cleanup.policy=compact", "segment.ms=1", "min.cleanable.dirty.ratio=0", "delete.retention.ms=1")
	client, end := east.Client(), int64(0)
	put := func(value []byte, keys ...string) {
		for _, key := range keys {
			east.Check(client.ProduceSync(east.Ctx, &kgo.Record{Topic: "t", Key: []byte(key), Value: value}).FirstErr())
			end++
		}
	}
	awaitRemoved := func(offset int64) {
		attempts := 0
		east.Until("compaction", func() error {
			if attempts++; attempts <= 2 { // rolling more would only delay the cleaner
				put([]byte("rolls a segment"), fmt.Sprint(end))
			}
			if slices.ContainsFunc(east.Read("t")[0], func(r *kgo.Record) bool { return r.Offset == offset }) {
				return fmt.Errorf("offset %d is still there", offset)
			}
			return nil
		})
	}
	awaitCopy := func() {
		t.Helper()
		status := west.Await("t", func(s mirror.TopicStatus) bool { return s.State == mirror.StateOverrun || s.Partitions[0].End == end })
		if got, want := visible(compacted, west.Read("t")[0]), visible(compacted, east.Read("t")[0]); !slices.Equal(got, want) {
			t.Fatalf("the copy is %s and has %q, want %q", status.State, got, want)
		}
	}
	put([]byte("1"), "a", "b", "c", "d", "d")
	awaitRemoved(end - 2)
	west.Copy(proxy(east, firstBatchOnly))
	awaitCopy()

	west.Mirror("pause")
	put([]byte("2"), "a", "a")
	awaitRemoved(end - 2)
	west.Mirror("resume")
	awaitCopy()

	west.Mirror("pause")
	put(nil, "b")
	awaitRemoved(end - 1)
	west.Mirror("resume")
	west.AwaitState("t", mirror.StateOverrun)
	west.Mirror("resync", "--discard")
	awaitCopy()
}
