package kafka

// DeleteTopics (key 20): versions 1 to 6.
//
//	1    throttle time
//	3    TOPIC_DELETION_DISABLED
//	4    flexible
//	5    error messages (KIP-599)
//	6    topics by name or id (KIP-516): UNKNOWN_TOPIC_ID
//
// An answer without an error says that no request finds the topic any more; its
// files go in the background.

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/meta"
)

func deleteTopics(ctx context.Context, c *call, asked *kmsg.DeleteTopicsRequest, answer *kmsg.DeleteTopicsResponse) {
	ctx, cancel := within(ctx, asked.TimeoutMillis)
	defer cancel()
	topics := asked.Topics
	for i := range asked.TopicNames {
		topic := kmsg.NewDeleteTopicsRequestTopic()
		topic.Topic = &asked.TopicNames[i]
		topics = append(topics, topic)
	}
	d := deletion{call: c, version: asked.Version, answer: answer}
	image := c.session.protocol.broker.Image()
	repeated := make(map[*kmsg.DeleteTopicsRequestTopic]*kmsg.DeleteTopicsRequestTopic)
	keyOf := func(t *kmsg.DeleteTopicsRequestTopic) deletionKey { return deletionKeyOf(image, t) }
	for _, topic := range merged(topics, keyOf, func(first, again *kmsg.DeleteTopicsRequestTopic) { repeated[first] = again }) {
		d.find(image, topic, repeated[topic])
	}
	if len(d.ids) == 0 {
		return
	}
	deleted, err := c.session.protocol.broker.DeleteTopics(ctx, d.ids)
	for i := range d.found {
		topic := &d.found[i]
		topicErr := err
		if err == nil {
			topicErr = deleted[i].Err
		}
		d.respond(topic.Topic, topic.TopicID, topicErr)
	}
}

// deletion is one DeleteTopics on its way.
type deletion struct {
	call    *call
	version int16
	answer  *kmsg.DeleteTopicsResponse
	ids     []meta.TopicID
	found   []kmsg.DeleteTopicsRequestTopic // beside ids
}

// deletionKey is equal for entries that mean the same topic, by name or by id.
type deletionKey struct {
	name  string
	id    meta.TopicID
	blank *kmsg.DeleteTopicsRequestTopic // an entry with neither equals no other
}

func deletionKeyOf(image *meta.Image, asked *kmsg.DeleteTopicsRequestTopic) deletionKey {
	if asked.Topic != nil {
		return deletionKey{name: *asked.Topic, id: asked.TopicID}
	}
	if meta.TopicID(asked.TopicID).IsZero() {
		return deletionKey{blank: asked}
	}
	if topic, ok := image.TopicByID(asked.TopicID); ok {
		return deletionKey{name: topic.Name}
	}
	return deletionKey{id: asked.TopicID}
}

// find looks a topic up and answers it at once if there is a fault. again is a later entry for the topic, or nil.
func (d *deletion) find(image *meta.Image, asked, again *kmsg.DeleteTopicsRequestTopic) {
	id := meta.TopicID(asked.TopicID)
	var topic *meta.Topic
	var err error
	switch {
	case asked.Topic != nil && !id.IsZero():
		err = fmt.Errorf("%w: you may not specify both topic name and topic id", errInvalidRequest)
	case asked.Topic == nil && id.IsZero():
		err = fmt.Errorf("%w: neither topic name nor id were specified", errInvalidRequest)
	case asked.Topic != nil:
		var ok bool
		if topic, ok = image.Topic(*asked.Topic); !ok {
			err = fmt.Errorf("%w: %s", broker.ErrUnknownTopic, clip(*asked.Topic))
		}
	default:
		var ok bool
		if topic, ok = image.TopicByID(id); !ok {
			err = broker.ErrUnknownTopicID
		}
	}
	if again != nil {
		d.respond(cmp.Or(asked.Topic, again.Topic), cmp.Or(id, again.TopicID), fmt.Errorf("%w: duplicate topic name", errInvalidRequest))
		return
	}
	if err == nil && !d.call.session.protocol.deleteTopics {
		err = errTopicDeletionOff
		if d.version < 3 {
			err = fmt.Errorf("%w: topic deletion is disabled", errInvalidRequest)
		}
	}
	if err != nil {
		d.respond(asked.Topic, id, err)
		return
	}
	d.ids = append(d.ids, topic.ID)
	found := kmsg.NewDeleteTopicsRequestTopic()
	found.Topic, found.TopicID = &topic.Name, topic.ID
	d.found = append(d.found, found)
}

func (d *deletion) respond(name *string, id meta.TopicID, err error) {
	t := kmsg.NewDeleteTopicsResponseTopic()
	t.Topic, t.TopicID = name, id
	t.ErrorCode, t.ErrorMessage = d.call.answerTo(err)
	d.answer.Topics = append(d.answer.Topics, t)
}
