package native

import (
	"ringlog/broker"
	"ringlog/frontend/security"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

// authorize has the operations that each control request requires. A request that is not listed is denied.
func (c *call) authorize(request wire.Message) error {
	s := c.security
	switch q := request.(type) {
	case *wire.Empty, *wire.MetadataRequest, *wire.ListOffsets, *wire.ListTopics, *wire.EpochEndRequest, *wire.CreateTopic, *wire.CreateTopicV2: // the handlers check each topic
		return nil
	case *wire.RenewSession: // the handler compares the principals
		return nil
	case *wire.PrepareDelete:
		return c.checkDeletion(q.Name)
	case *wire.DeleteTopic:
		return c.checkDeletion(q.Name)
	case *wire.DescribeGroup:
		if c.header.Kind == wire.KindGroupSession { // a setting of the group, which Describe does not reveal
			return s.Check(meta.OpRead, meta.ACLGroup, q.Group)
		}
		return s.Check(meta.OpDescribe, meta.ACLGroup, q.Group) // the handler checks each topic
	case *wire.QueueHeartbeat:
		return s.CheckSubscription(q.Member.Group, q.Topics)
	case *wire.Acquire: // the handler checks each topic
		return s.Check(meta.OpRead, meta.ACLGroup, q.Group)
	case *wire.Exchange: // likewise
		return s.Check(meta.OpRead, meta.ACLGroup, q.Group)
	case *wire.Acknowledge: // likewise
		return s.Check(meta.OpRead, meta.ACLGroup, q.Group)
	case *wire.CountDead: // likewise
		return s.Check(meta.OpRead, meta.ACLGroup, q.Group)
	case *wire.ListDead: // likewise
		return s.Check(meta.OpRead, meta.ACLGroup, q.Group)
	case *wire.Redrive: // likewise
		return s.Check(meta.OpRead, meta.ACLGroup, q.Group)
	case *wire.InitProducer:
		return s.CheckProducer(q.TransactionalID)
	case *wire.FindCoordinator:
		if q.Type != 0 {
			return s.Check(meta.OpDescribe, meta.ACLTransactionalID, q.Key)
		}
		return s.Check(meta.OpDescribe, meta.ACLGroup, q.Key)
	case *wire.Heartbeat:
		return s.CheckSubscription(q.Member.Group, q.Topics)
	case *wire.HeartbeatV2:
		return c.authorize(&q.Heartbeat)
	case *wire.GroupOffsetsV2:
		return c.authorize(&q.GroupOffsets)
	case *wire.EndTxn:
		return s.Check(meta.OpWrite, meta.ACLTransactionalID, q.TransactionalID)
	case *wire.TxnCommit:
		if err := s.Check(meta.OpWrite, meta.ACLTransactionalID, q.TransactionalID); err != nil {
			return err
		}
		return c.checkOffsets(meta.OpRead, &q.Offsets)
	case *wire.GroupOffsets:
		if c.header.Kind == wire.KindCommitted || c.header.Kind == wire.KindCommittedV2 {
			return c.checkOffsets(meta.OpDescribe, q)
		}
		return c.checkOffsets(meta.OpRead, q)
	}
	if s.Enforcing() {
		return security.ErrClusterDenied
	}
	return nil
}

func (c *call) checkOffsets(op meta.Operation, q *wire.GroupOffsets) error {
	err := c.security.Check(op, meta.ACLGroup, q.Member.Group)
	for i := 0; err == nil && i < len(q.Positions); i++ {
		if topic, ok := c.broker.Image().TopicByID(q.Positions[i].Partition.Topic); ok {
			err = c.security.Check(op, meta.ACLTopic, topic.Name)
		}
	}
	return err
}

// topicFor returns a topic if the principal may use it for op.
func (s *session) topicFor(op meta.Operation, id meta.TopicID) (*broker.Topic, error) {
	topic, err := s.broker.TopicByID(id)
	if err == nil {
		err = s.security.CheckTopic(op, id, topic.Name)
	}
	if err != nil {
		return nil, err
	}
	return topic, nil
}

// writableTopic charges and authorizes a produce.
func (s *session) writableTopic(request *wire.Produce) (*broker.Topic, error) {
	s.security.Charge(security.ProduceRate, s.clientID, len(request.Batch))
	if err := s.security.CheckBatch(request.TransactionalID, request.Batch); err != nil {
		return nil, err
	}
	return s.topicFor(meta.OpWrite, request.Partition.Topic)
}

// dropRevoked withholds records if access was revoked while the fetch waited.
func (s *session) dropRevoked(f *broker.Fetch) {
	for i := 0; s.security.Revocable() && i < len(f.Parts); i++ {
		if part := &f.Parts[i]; part.Bytes > 0 && s.security.CheckTopic(meta.OpRead, part.Topic.ID, part.Topic.Name) != nil {
			part.Batches, part.Bytes, part.HighWatermark, part.Err = nil, 0, -1, security.ErrTopicDenied
		}
	}
}
