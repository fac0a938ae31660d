package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"ringlog/broker/internal/node"
	"ringlog/engine/replica"
	"ringlog/group"
	"ringlog/group/coord"
	"ringlog/group/txn"
	"ringlog/meta"
)

// Errors of transactional produces; see package replica.
var (
	ErrInvalidTxnState = replica.ErrInvalidTxnState
	ErrUnverified      = replica.ErrUnverified
)

func (b *Broker) startTransactions(image *meta.Image) {
	d := b.options.Defaults
	config := txn.Config{TimeoutMaxMillis: node.ConfigInteger(d, "transaction.max.timeout.ms")}
	config.ProducerIDFloor = image.ProducerIDFloor() // changes only while the broker is stopped
	b.txns.Start(coord.New(coord.Options{
		Log: coordinatorLog{b, []byte(meta.TransactionsTopic), new(groupSeries)},
		NewMachine: func(int32) coord.Machine {
			config := config // workers call this concurrently
			config.ExpirationMillis = b.Defaults().Expiry(transactionExpirySetting)
			return txn.New(config)
		},
		NowMillis:    b.groups.nowMillis,
		Clock:        b.ExpiryTime,
		HeldBytesMax: node.ConfigInteger(d, "ringlog.transactions.max.bytes"),
		Logger:       b.log.With("topic", meta.TransactionsTopic),
		Workers:      b.options.CoordinatorWorkers,
	}))
}

// applyTransactions follows the leadership of the transaction state topic.
func (b *Broker) applyTransactions(delta *meta.Delta, image *meta.Image) {
	if checkTransactionsTopic(image) != nil {
		return
	}
	b.leadCoordinators(b.txns.Runtime, meta.TransactionsTopic, delta)
	b.txns.StartSenders(image)
}

// checkTransactionsTopic protects a user's topic that was created before its name was reserved.
func checkTransactionsTopic(image *meta.Image) error {
	if topic, ok := image.Topic(meta.TransactionsTopic); ok && !topic.Internal {
		return fmt.Errorf("%w: %s is an ordinary topic; delete it to use transactions", meta.ErrInvalidRequest, topic.Name)
	}
	return nil
}

// FindTransactionCoordinator returns the coordinator of a transactional id. The first call creates the state topic.
func (b *Broker) FindTransactionCoordinator(ctx context.Context, id string) (*meta.Broker, error) {
	if err := checkTransactionsTopic(b.Image()); err != nil {
		return nil, err
	}
	return b.findCoordinator(ctx, meta.TransactionsTopic, id)
}

// servedPartition is node.Node.CoordinatorPartition for a request to this broker's coordinator. An isolated leader rejects it, also
// if it needs no write. Otherwise heartbeats would keep members with a coordinator that may have been replaced.
func (b *Broker) servedPartition(name, key string) (*meta.Partition, error) {
	p, err := b.node.CoordinatorPartition(name, key)
	if err == nil && b.CutOff() {
		topic, _ := b.Topic([]byte(name))
		if log := topic.LocalLog(p.ID); log != nil && log.State().Role.Isolated {
			return nil, fmt.Errorf("%w: this broker cannot reach the metadata quorum or an in-sync replica", ErrNotCoordinator)
		}
	}
	return p, err
}

// askForProducer is transaction.Service.Ask for a request that may need a new producer id in its field fresh.
func (b *Broker) askForProducer(ctx context.Context, id string, request txn.Request, fresh **int64) (txn.Producer, error) {
	result := b.txns.Ask(ctx, id, request)
	if result.Err == txn.ErrNeedProducerID {
		producerID, err := b.InitProducerID(ctx)
		if err != nil {
			return txn.NoProducer, err
		}
		*fresh = &producerID
		result = b.txns.Ask(ctx, id, request)
	}
	if result.Err != nil {
		return txn.NoProducer, result.Err
	}
	return result.Producer, nil
}

// InitTransactions fences older producers of a transactional id and returns the new one.
func (b *Broker) InitTransactions(ctx context.Context, r txn.Init) (txn.Producer, error) {
	return b.askForProducer(ctx, r.ID, &r, &r.Fresh)
}

// EndTransaction commits or aborts, and returns the producer for the next transaction.
func (b *Broker) EndTransaction(ctx context.Context, r txn.End) (txn.Producer, error) {
	return b.askForProducer(ctx, r.ID, &r, &r.Fresh)
}

// AddToTransaction adds partitions, which the caller has checked, to a transaction that this broker coordinates.
func (b *Broker) AddToTransaction(ctx context.Context, r txn.Add) error {
	return b.txns.Ask(ctx, r.ID, &r).Err
}

// VerifyTransaction is AddToTransaction with VerifyOnly. With txn.ErrInvalidState it returns the partitions that do
// belong to the transaction.
func (b *Broker) VerifyTransaction(ctx context.Context, r txn.Add) ([]txn.Partition, error) {
	r.VerifyOnly = true
	result := b.txns.Ask(ctx, r.ID, &r)
	if result.Err != txn.ErrInvalidState {
		return nil, result.Err
	}
	return result.Verified, result.Err
}

// OffsetsPartition returns the partition that a transaction needs in order to commit offsets of a group.
func (b *Broker) OffsetsPartition(ctx context.Context, groupID string) ([]txn.Partition, error) {
	topic, err := b.ensureInternalTopic(ctx, meta.OffsetsTopic)
	if err != nil {
		return nil, err
	}
	return []txn.Partition{{Topic: topic.Name, Number: int32(node.GroupPartition(groupID, len(topic.Partitions)))}}, nil
}

// CommitInTransaction stores offsets that take effect when the transaction commits. It sets add.Partitions.
func (b *Broker) CommitInTransaction(ctx context.Context, add txn.Add, commit *group.OffsetCommit) (_ *group.OffsetCommitted, err error) {
	if commit.GroupID == "" {
		return nil, group.ErrInvalidGroupID
	}
	if add.Partitions, err = b.OffsetsPartition(ctx, commit.GroupID); err != nil {
		return nil, err
	}
	verified, err := b.txns.Verify(ctx, add)
	if errors.Is(err, ErrUnverified) {
		_, isolated := b.servedPartition(meta.OffsetsTopic, commit.GroupID) // clients retry a loading coordinator forever
		err = cmp.Or(isolated, fmt.Errorf("%w: %v", ErrCoordinatorLoading, err))
	}
	if err != nil {
		return nil, err
	}
	commit.Transaction = &group.Transaction{ProducerID: add.Producer.ID, Epoch: add.Producer.Epoch, Serial: verified.Serial}
	return AskGroup[*group.OffsetCommitted](ctx, b, commit.GroupID, commit)
}

// DescribeTransaction returns the status of a transactional id that this broker coordinates.
func (b *Broker) DescribeTransaction(ctx context.Context, id string) (txn.Status, error) {
	if _, ok := b.Image().Topic(meta.TransactionsTopic); !ok && id != "" {
		return txn.Status{}, txn.ErrUnknownID
	}
	result := b.txns.Ask(ctx, id, &txn.Describe{ID: id})
	if result.Err != nil {
		return txn.Status{}, result.Err
	}
	return result.Statuses[0], nil
}

// ListTransactions visits the transactional ids that this broker coordinates. It continues after an error.
func (b *Broker) ListTransactions(ctx context.Context, r txn.List, visit func(txn.Status)) (err error) {
	topic, ok := b.Image().Topic(meta.TransactionsTopic)
	for i := 0; ok && i < len(topic.Partitions); i++ {
		result := b.txns.AskPartition(ctx, int32(i), &r)
		if err == nil && !errors.Is(result.Err, ErrNotCoordinator) {
			err = result.Err
		}
		for _, status := range result.Statuses {
			visit(status)
		}
	}
	return err
}
