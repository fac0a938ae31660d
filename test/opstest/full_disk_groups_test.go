package opstest

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The internal topics are created on full disks. The transaction's record fits into preallocated space.
func TestGroupsAndTransactionsOnFullDisks(t *testing.T) {
	t.Parallel()
	s := startSite(t, "ringlog.disk.free.min.bytes=0", "transaction.state.log.num.partitions=2", "group.initial.rebalance.delay.ms=0")
	s.createTopic("jobs", 1)
	s.fill("jobs", 1, 1)
	s.run("config set group share share.auto.offset.reset=earliest", "")
	for _, n := range s.Nodes {
		must(t, n.Stop())
		n.Argv = argvWith(n, "ringlog.disk.free.min.bytes=1000000GiB")
		must(t, n.Start(t.Context()))
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	producer := s.client(kgo.TransactionalID("writer"))
	must(t, producer.BeginTransaction())
	must(t, producer.ProduceSync(ctx, &kgo.Record{Topic: "jobs"}).FirstErr())
	must(t, producer.EndTransaction(ctx, kgo.TryCommit))

	for name, protocol := range map[string]kgo.Opt{"classic": kgo.Balancers(kgo.RangeBalancer()), "consumer": kgo.ServerSideBalancer()} {
		member := s.client(protocol, kgo.ConsumerGroup(name), kgo.ConsumeTopics("jobs"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		for range 2 {
			must(t, member.PollRecords(ctx, 1).Err())
		}
		must(t, member.CommitUncommittedOffsets(ctx))
	}
	acknowledged := make(chan error, 8)
	worker := s.client(kgo.ShareGroup("share"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) { acknowledged <- results.Error() }))
	must(t, worker.PollFetches(ctx).Err())
	worker.MarkAcks(kgo.AckAccept)
	must(t, worker.FlushAcks(ctx))
	must(t, <-acknowledged)
}
