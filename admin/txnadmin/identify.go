package txnadmin

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/logend"
)

// Identify adds the id and the timeout of a transaction. It leaves them out if no coordinator knows it or the user may
// not describe it, so it ignores errors.
func Identify(ctx context.Context, client *kgo.Client, b *logend.Blocker) {
	admin, partition := kadm.NewClient(client), kadm.TopicsSet{}
	partition.Add(b.Topic, b.Partition)
	producers, _ := admin.DescribeProducers(ctx, partition)
	described, found := producers[b.Topic].Partitions[b.Partition]
	b.Unexplained = found && described.Err == nil
	for id, producer := range described.ActiveProducers {
		if producer.CurrentTxnStartOffset != b.Offset {
			continue
		}
		b.Unexplained = false
		listed, _ := admin.ListTransactions(ctx, []int64{id}, nil)
		for _, name := range listed.TransactionalIDs() {
			transactions, _ := admin.DescribeTransactions(ctx, name)
			b.ID, b.Timeout = name, time.Duration(transactions[name].TimeoutMillis)*time.Millisecond
		}
	}
}
