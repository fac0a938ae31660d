package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/queuetag"
	"ringlog/meta"
)

// exportQueue adds queuetag.Exported or queuetag.Origin. The tags are on the topics, so the guard removes them with hidden ones.
func (c *call) exportQueue(ctx context.Context, request *kmsg.Tags, one *kmsg.DescribeShareGroupOffsetsResponseGroup) {
	if _, wanted := queuetag.Get[queuetag.Export](request); !wanted || len(one.Topics) == 0 {
		for i := range one.Topics {
			if topic, ok := c.session.protocol.broker.Image().TopicByID(one.Topics[i].TopicID); ok && topic.Mirror != nil {
				queuetag.Set(&one.Topics[i].UnknownTags, queuetag.Origin{TopicID: topic.Mirror.SourceID.String()})
			}
		}
		return
	}
	mayRead := func(topic string) bool { return c.access().Allows(meta.OpRead, meta.ACLTopic, topic) }
	exported, err := c.session.protocol.broker.Queues().Export(ctx, one.GroupID, mayRead)
	if one.ErrorCode, one.ErrorMessage = c.answerTo(err); err != nil {
		one.Topics = nil
	}
	for i := range one.Topics {
		topic := &one.Topics[i]
		queuetag.Set(&topic.UnknownTags, exported[topic.TopicID])
		delete(exported, topic.TopicID) // a request may repeat a topic
	}
}
