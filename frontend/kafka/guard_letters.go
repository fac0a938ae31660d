package kafka

import (
	"context"
	"errors"
	"fmt"

	"ringlog/group"
	"ringlog/meta"
)

// authorizeCopies lets a client start copies into a dead-letter topic only if it could make them itself. Subscriptions
// and ACLs can change afterwards, so the broker also compares the readers of both topics whenever it writes letters.
func (c *call) authorizeCopies(ctx context.Context, change *meta.ConfigAlteration) error {
	b, s := c.session.protocol.broker, c.session.security
	target := b.Defaults().NewCopyTarget(b.Image(), change)
	if target == "" {
		return nil
	}
	if err := s.Check(meta.OpWrite, meta.ACLTopic, target); err != nil {
		return fmt.Errorf("%w: copies in dead letters need Write on the dead-letter topic", err)
	}
	if s.ReadsEveryTopic() {
		return nil
	}
	queue, err := b.Queues().Describe(ctx, change.Group)
	if errors.Is(err, group.ErrGroupNotFound) {
		return nil
	} else if err != nil {
		return fmt.Errorf("cannot list the topics of the queue; try again: %w", err)
	}
	for _, p := range queue.Partitions {
		if err := s.CheckTopic(meta.OpRead, p.TopicID, p.Topic); err != nil {
			return fmt.Errorf("%w: copies in dead letters need Read on every topic of the queue", err)
		}
	}
	return nil
}
