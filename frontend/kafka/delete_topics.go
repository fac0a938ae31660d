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
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/frontend/topicadmin"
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
	respond := func(name *string, id meta.TopicID, err error) {
		if errors.Is(err, topicadmin.ErrDeletionDisabled) && asked.Version < 3 {
			err = fmt.Errorf("%w: topic deletion is disabled", errInvalidRequest)
		}
		t := kmsg.NewDeleteTopicsResponseTopic()
		t.Topic, t.TopicID = name, id
		t.ErrorCode, t.ErrorMessage = c.answerTo(err)
		answer.Topics = append(answer.Topics, t)
	}
	client, image := c.mutations(5), c.session.protocol.broker.Image()
	repeated := make(map[*kmsg.DeleteTopicsRequestTopic]*kmsg.DeleteTopicsRequestTopic)
	keyOf := func(t *kmsg.DeleteTopicsRequestTopic) deletionKey { return c.deletionKeyOf(image, t) }
	var deletions []broker.DeletedTopic
	for _, t := range merged(topics, keyOf, func(first, again *kmsg.DeleteTopicsRequestTopic) { repeated[first] = again }) {
		name, id := t.Topic, meta.TopicID(t.TopicID)
		var err error
		switch again := repeated[t]; {
		case again != nil:
			name, id, err = cmp.Or(name, again.Topic), cmp.Or(id, again.TopicID), errDuplicateTopic
		case name != nil && !id.IsZero():
			err = fmt.Errorf("%w: you may not specify both topic name and topic id", errInvalidRequest)
		case name == nil && id.IsZero():
			err = fmt.Errorf("%w: neither topic name nor id were specified", errInvalidRequest)
		default:
			deletions = append(deletions, broker.DeletedTopic{Name: orEmpty(name), ID: id})
			continue
		}
		if name != nil {
			_, denial := client.Admit(meta.OpDelete, *name)
			err = cmp.Or(denial, err)
		}
		respond(name, id, err)
	}
	client.Delete(ctx, deletions)
	for _, d := range deletions {
		if d.Name == "" && !d.ID.IsZero() {
			respond(nil, d.ID, d.Err)
		} else {
			respond(&d.Name, d.ID, d.Err)
		}
	}
}

// deletionKey is equal for entries that mean the same topic, by name or by id.
type deletionKey struct {
	name  string
	id    meta.TopicID
	blank *kmsg.DeleteTopicsRequestTopic // an entry with neither equals no other
}

// deletionKeyOf resolves an id only if the client may delete the topic, since a duplicate reveals its name.
func (c *call) deletionKeyOf(image *meta.Image, asked *kmsg.DeleteTopicsRequestTopic) deletionKey {
	if asked.Topic != nil {
		return deletionKey{name: *asked.Topic, id: asked.TopicID}
	}
	if meta.TopicID(asked.TopicID).IsZero() {
		return deletionKey{blank: asked}
	}
	if topic, ok := image.TopicByID(asked.TopicID); ok && c.session.security.Allows(meta.OpDelete, meta.ACLTopic, topic.Name) {
		return deletionKey{name: topic.Name}
	}
	return deletionKey{id: asked.TopicID}
}
