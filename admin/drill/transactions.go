package drill

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/history"
	"ringlog/internal/base/pacing"
)

const (
	transactionalID    = "drill-transactions"
	transactionTimeout = 10 * time.Second
)

// produceTransactions commits two of every three transactions and aborts the third. After
// an error it starts a new producer, which fences the old one, as a restarted application would.
func (r *Run) produceTransactions() {
	for n := 0; r.load.Err() == nil; {
		client, err := r.newClient(r.ctx, kgo.TransactionalID(transactionalID), kgo.TransactionTimeout(transactionTimeout))
		if err != nil {
			r.abort(err)
			return
		}
		keep := context.AfterFunc(r.ctx, client.Close)
		for ; err == nil && pacing.Sleep(r.load, retryInterval) == nil; n++ {
			err = r.transact(client, n)
		}
		if keep() {
			client.Close()
		}
	}
}

func (r *Run) transact(client *kgo.Client, n int) error {
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	ids, records := make([]history.ID, 3), make([]*kgo.Record, 3)
	for i := range ids {
		partition := int32(n+i) % r.options.Partitions
		ids[i] = r.history.Send(history.Stream{Producer: transactionalID, Partition: partition})
		records[i] = kgo.KeySliceRecord(encode(ids[i]))
		records[i].Partition = partition
	}
	if err := client.ProduceSync(r.ctx, records...).FirstErr(); err != nil || n%3 == 2 {
		r.history.EndTransaction(ids, history.Aborted) // no commit is ever requested
		return errors.Join(err, client.EndTransaction(r.ctx, kgo.TryAbort))
	}
	if err := client.EndTransaction(r.ctx, kgo.TryCommit); err != nil {
		r.history.EndTransaction(ids, history.Unknown)
		return err
	}
	r.history.EndTransaction(ids, history.Committed)
	r.transactions.Add(1)
	return nil
}

// AwaitTransaction waits until one more transaction is committed. It needs Options.Transactions.
func (r *Run) AwaitTransaction() error {
	before := r.transactions.Load()
	return devcluster.Await(r.ctx, "a transaction", func(context.Context) error {
		if r.transactions.Load() == before {
			return errors.New("no commit succeeded")
		}
		return nil
	})
}
