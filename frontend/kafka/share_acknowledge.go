package kafka

// ShareAcknowledge (key 79): versions 1 to 2.
//
//	1    accepts, releases and rejects records of a share session (KIP-932); epoch -1 then closes the session
//	2    renews locks (KIP-1222)
//
// The response is sent when the acknowledgements are committed in the group's partition of __consumer_offsets.

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/group/queuetag"
	"ringlog/group/share"
	"ringlog/meta"
)

func shareAcknowledge(ctx context.Context, c *call, asked *kmsg.ShareAcknowledgeRequest, answer *kmsg.ShareAcknowledgeResponse) {
	if verdicts, tagged := queuetag.Get[queuetag.Verdicts](&asked.UnknownTags); tagged {
		answer.ErrorCode, answer.ErrorMessage = c.answerTo(c.session.setVerdicts(verdicts))
		return
	}
	key, err := c.shareKey(asked.GroupID, asked.MemberID)
	var s *shareSession
	if err == nil {
		s, err = c.session.protocol.shares.resume(key, asked.ShareSessionEpoch)
	}
	if err != nil {
		answer.ErrorCode, answer.ErrorMessage = c.answerTo(err)
		return
	}
	acks := shareAcks{call: c, renews: asked.IsRenewAck}
	for _, topic := range asked.Topics {
		for _, p := range topic.Partitions {
			part := acks.of(broker.SharePartition{Topic: topic.TopicID, Partition: p.Partition})
			for _, batch := range p.AcknowledgementBatches {
				acks.add(part, batch.FirstOffset, batch.LastOffset, batch.AcknowledgeTypes)
			}
		}
	}
	c.session.applyVerdicts(acks.parts)
	if s.StartAcknowledge(acks.parts); asked.ShareSessionEpoch == shareEpochClose {
		s.Close()
	}
	s.AwaitAcknowledged(ctx, acks.parts)

	answer.AcquisitionLockTimeoutMillis = s.LockMillis()
	moved := leadersNamed{image: c.session.protocol.broker.Image()}
	for _, part := range acks.parts {
		if n := len(answer.Topics); n == 0 || answer.Topics[n-1].TopicID != part.Topic {
			answer.Topics = append(answer.Topics, kmsg.ShareAcknowledgeResponseTopic{TopicID: part.Topic})
		}
		one, topic := kmsg.ShareAcknowledgeResponseTopicPartition{Partition: part.Partition}, &answer.Topics[len(answer.Topics)-1]
		one.ErrorCode, one.ErrorMessage = c.answerTo(part.Err)
		one.CurrentLeader.LeaderID, one.CurrentLeader.LeaderEpoch = c.shareLeader(&moved, part.SharePartition, one.ErrorCode)
		topic.Partitions = append(topic.Partitions, one)
	}
	for _, b := range moved.brokers {
		host, port := c.session.address(b)
		answer.NodeEndpoints = append(answer.NodeEndpoints, kmsg.ShareAcknowledgeResponseNodeEndpoint{NodeID: b.ID, Host: host, Port: port, Rack: b.Rack})
	}
}

// shareLeader returns the leader to name with an error code, or -1.
func (c *call) shareLeader(moved *leadersNamed, id broker.SharePartition, code int16) (leader, epoch int32) {
	if code != kerr.NotLeaderForPartition.Code {
		return -1, -1
	}
	topic, err := c.session.protocol.broker.TopicByID(id.Topic)
	if err != nil {
		return -1, -1
	}
	p, ok := topic.Partition(id.Partition)
	if !ok || p.Leader == meta.NoLeader {
		return -1, -1
	}
	moved.add(topic, id.Partition)
	return p.Leader, p.LeaderEpoch
}

// checkShareTopic authorizes reading a topic.
func (c *call) checkShareTopic(id meta.TopicID) error {
	if s := c.session.security; s.Revocable() {
		topic, ok := c.session.protocol.broker.Image().TopicByID(id)
		if !ok {
			return broker.ErrUnknownTopicID // it must not become readable unchecked in the meantime
		}
		return s.CheckTopic(meta.OpRead, id, topic.Name)
	}
	return nil
}

// shareAcks collects the acknowledgements of a request by partition.
type shareAcks struct {
	call *call
	// renews is the request's IsRenewAck.
	renews bool
	parts  []broker.ShareAcks
	index  map[broker.SharePartition]int
}

// of returns the entry of a partition, which is valid until the next call.
func (a *shareAcks) of(id broker.SharePartition) *broker.ShareAcks {
	at, found := a.index[id]
	if !found {
		if a.index == nil {
			a.index = map[broker.SharePartition]int{}
		}
		at, a.index[id] = len(a.parts), len(a.parts)
		a.parts = append(a.parts, broker.ShareAcks{SharePartition: id, Err: a.call.checkShareTopic(id.Topic)})
	}
	return &a.parts[at]
}

// add converts a batch, which has one type for its range or one for each offset.
func (a *shareAcks) add(part *broker.ShareAcks, first, last int64, types []int8) {
	if part.Err != nil {
		return
	}
	if len(types) == 0 || len(types) > 1 && (first < 0 || last < first || last-first != int64(len(types)-1)) {
		part.Err = fmt.Errorf("%w: %d types for offsets %d to %d", share.ErrInvalidAck, len(types), first, last)
		return
	}
	for i, number := range types {
		kind, offset := share.AckType(number), first+int64(i)
		switch {
		case kind > share.Renew:
			part.Err = fmt.Errorf("%w: unknown type %d", share.ErrInvalidAck, kind)
		case kind == share.Renew && !a.renews:
			part.Err = fmt.Errorf("%w: renewal needs version 2 and IsRenewAck", share.ErrInvalidAck)
		case i > 0 && types[i-1] == number:
			part.Acks[len(part.Acks)-1].Last = offset
		default:
			part.Acks = append(part.Acks, share.Ack{First: offset, Last: offset, Type: kind})
		}
	}
	if part.Err == nil {
		part.Acks[len(part.Acks)-1].Last = last
	}
}
