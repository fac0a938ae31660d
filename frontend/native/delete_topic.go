package native

// A deletion takes two requests, so that a client can repeat either after a lost response. PrepareDelete changes nothing
// and turns the name into an ID. DeleteTopic deletes only that ID, and also succeeds if it is already gone. Both first
// catch up with the metadata quorum, because a lagging broker would take a new topic for a deleted one.

import (
	"cmp"
	"context"
	"errors"

	"ringlog/broker"
	"ringlog/frontend/security"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

// deleter is the session whose audit entries name the deletion.
func (c *call) deleter() *security.Session {
	return c.security.For(&security.Request{Operation: "DeleteTopics"})
}

// checkDeletion audits only a denial. Package topicadmin audits the permission when the topic is deleted.
func (c *call) checkDeletion(topic string) error {
	if c.security.Allows(meta.OpDelete, meta.ACLTopic, topic) {
		return nil
	}
	return c.deleter().Check(meta.OpDelete, meta.ACLTopic, topic)
}

func (c *call) prepareDelete(ctx context.Context, request *wire.PrepareDelete) (wire.Message, error) {
	if err := c.broker.AwaitLatest(ctx); err != nil {
		return nil, err
	}
	topic, exists := c.broker.Image().Topic(request.Name)
	if !exists {
		return nil, cmp.Or(meta.CheckTopicName(request.Name), broker.ErrUnknownTopic)
	}
	return &wire.DeleteTopic{Name: topic.Name, ID: topic.ID}, nil
}

func (c *call) deleteTopic(ctx context.Context, request *wire.DeleteTopic) (wire.Message, error) {
	if err := c.broker.AwaitLatest(ctx); err != nil {
		return nil, err
	}
	image := c.broker.Image()
	if topic, exists := image.Topic(request.Name); !exists || topic.ID != request.ID {
		return &wire.Changed{Index: image.Index}, nil
	}
	defer c.announceThrottle()
	deletion := []broker.DeletedTopic{{ID: request.ID}}
	c.topicAdmin(c.deleter()).Delete(ctx, deletion)
	err := deletion[0].Err
	if errors.Is(err, meta.ErrUnknownTopic) { // another request was faster, and the client's retry finds the topic gone
		err = broker.ErrUnknownTopicID
	}
	return &wire.Changed{Index: c.broker.Image().Index}, err
}
