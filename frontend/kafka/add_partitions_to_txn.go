package kafka

// AddPartitionsToTxn (key 24): versions 0 to 5.
//
//	2    PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH
//	3    flexible
//	4    several transactions, and verification only (KIP-890); meant for brokers
//
// The partitions of a transaction are added all or none, and verified one by one.

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/group/txn"
	"ringlog/meta"
)

var (
	errNotAttempted     = errors.New("kafka: not attempted because another partition was rejected")
	errNotInTransaction = errors.New("kafka: the partition was not added to the transaction")
)

func addPartitionsToTxn(ctx context.Context, c *call, request *kmsg.AddPartitionsToTxnRequest, response *kmsg.AddPartitionsToTxnResponse) {
	if request.Version < 4 {
		add := txn.Add{ID: request.TransactionalID, Producer: txn.Producer{ID: request.ProducerID, Epoch: request.ProducerEpoch}}
		response.Topics = c.addPartitions(ctx, add, request.Topics)
	}
	for _, t := range request.Transactions {
		var topics []kmsg.AddPartitionsToTxnRequestTopic
		for _, topic := range t.Topics {
			topics = append(topics, kmsg.AddPartitionsToTxnRequestTopic(topic))
		}
		add := txn.Add{ID: t.TransactionalID, Producer: txn.Producer{ID: t.ProducerID, Epoch: t.ProducerEpoch}, VerifyOnly: t.VerifyOnly}
		result := kmsg.AddPartitionsToTxnResponseTransaction{TransactionalID: t.TransactionalID}
		for _, added := range c.addPartitions(ctx, add, topics) {
			topic := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: added.Topic}
			for _, p := range added.Partitions {
				topic.Partitions = append(topic.Partitions, kmsg.AddPartitionsToTxnResponseTransactionTopicPartition(p))
			}
			result.Topics = append(result.Topics, topic)
		}
		response.Transactions = append(response.Transactions, result)
	}
}

func (c *call) addPartitions(ctx context.Context, add txn.Add, topics []kmsg.AddPartitionsToTxnRequestTopic) (results []kmsg.AddPartitionsToTxnResponseTopic) {
	b := c.session.protocol.broker
	image := b.Image()
	var err error
	for _, t := range topics {
		add.Partitions = txn.AppendPartitions(add.Partitions, t.Topic, t.Partitions)
	}
	for _, p := range add.Partitions {
		if checkTxnPartition(image, p.Topic, p.Number) != nil {
			err = errNotAttempted
		}
	}
	var verified []txn.Partition
	if err == nil && add.VerifyOnly {
		verified, err = b.VerifyTransaction(ctx, add)
		err = abortable(err)
	} else if err == nil {
		err = c.fencedFrom(2, b.AddToTransaction(ctx, add))
	}
	accepted := txn.SetOf(verified)
	for _, t := range topics {
		if add.VerifyOnly {
			t.Partitions = once(t.Partitions)
		}
		result := kmsg.AddPartitionsToTxnResponseTopic{Topic: t.Topic, Partitions: make([]kmsg.AddPartitionsToTxnResponseTopicPartition, len(t.Partitions))}
		for i, number := range t.Partitions {
			if result.Partitions[i].Partition = number; !accepted[txn.Partition{Topic: t.Topic, Number: number}] {
				result.Partitions[i].ErrorCode = c.failed(cmp.Or(checkTxnPartition(image, t.Topic, number), err))
			}
		}
		results = append(results, result)
	}
	return results
}

func checkTxnPartition(image *meta.Image, name string, number int32) error {
	switch topic, ok := image.Topic(name); {
	case !ok || number < 0 || int(number) >= len(topic.Partitions):
		return broker.ErrUnknownPartition
	case topic.Internal && name != meta.OffsetsTopic:
		return broker.ErrInternalTopic
	default:
		return topic.CheckWritable()
	}
}

// fencedFrom replaces PRODUCER_FENCED in requests older than the version that introduced it.
func (c *call) fencedFrom(version int16, err error) error {
	if c.version < version && errors.Is(err, txn.ErrFenced) {
		return broker.ErrInvalidProducerEpoch
	}
	return err
}

// abortable replaces the error of a failed verification, for request versions that know TRANSACTION_ABORTABLE (KIP-890).
func abortable(err error) error {
	if errors.Is(err, txn.ErrInvalidState) {
		return errNotInTransaction
	}
	return err
}
