package kafka

// TxnOffsetCommit (key 28): versions 0 to 6.
//
//	2    leader epochs
//	3    flexible; the group fences by member and generation (KIP-447)
//	4    TRANSACTION_ABORTABLE (KIP-890)
//	5    adds the group to the transaction (KIP-890)
//	6    topics by id; GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH (KIP-1319)

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group"
	"ringlog/group/txn"
	"ringlog/meta"
)

func txnOffsetCommit(ctx context.Context, c *call, request *kmsg.TxnOffsetCommitRequest, response *kmsg.TxnOffsetCommitResponse) {
	b := c.session.protocol.broker
	add := txn.Add{ID: request.TransactionalID, Producer: txn.Producer{ID: request.ProducerID, Epoch: request.ProducerEpoch}, VerifyOnly: request.Version < 5}
	committed, err := b.CommitInTransaction(ctx, add, txnCommitOf(b.Image(), request))
	if request.Version >= 4 {
		err = abortable(err)
	}
	for i, t := range request.Topics {
		topic := kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for j, p := range t.Partitions {
			err := err
			if err == nil {
				err = committed.Topics[i].Partitions[j].Err
			}
			if request.Version < 6 && (errors.Is(err, group.ErrGroupNotFound) || errors.Is(err, group.ErrStaleMemberEpoch)) {
				err = group.ErrIllegalGeneration
			}
			topic.Partitions = append(topic.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: c.failed(err)})
		}
		response.Topics = append(response.Topics, topic)
	}
}

func txnCommitOf(image *meta.Image, request *kmsg.TxnOffsetCommitRequest) *group.OffsetCommit {
	commit := &group.OffsetCommit{
		GroupID: request.Group, Generation: request.Generation, MemberID: request.MemberID, InstanceID: request.InstanceID,
		MemberEpochs: true, ImageIndex: image.Index, RetentionMillis: -1,
	}
	equivalent := int16(9) // the OffsetCommit version that names topics in the same way
	if request.Version >= 6 {
		equivalent = 10
	}
	for _, t := range request.Topics {
		topic := kmsg.OffsetCommitRequestTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, len(t.Partitions))}
		for i, p := range t.Partitions {
			topic.Partitions[i] = kmsg.OffsetCommitRequestTopicPartition{Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata}
		}
		commit.Topics = append(commit.Topics, commitOfTopic(image, equivalent, &topic))
	}
	return commit
}
