package broker

// A client that repeats a creation after a lost response has to tell its own topic from another client's. Its token
// therefore determines the last bytes of the topic's ID, which every broker can check. The others stay random, so
// a client cannot bring back the ID of a deleted topic.

import (
	"context"
	"crypto/sha256"
	"fmt"

	"ringlog/meta"
)

// markOffset follows the version and variant bits of a UUID.
const markOffset = 9

// mark returns id with the mark of the token, if there is one.
func (spec *TopicSpec) mark(id meta.TopicID) meta.TopicID {
	if spec.Token != [16]byte{} {
		sum := sha256.Sum256(append(spec.Token[:], spec.Name...))
		copy(id[markOffset:], sum[:])
	}
	return id
}

// AwaitOwnTopic follows a creation that failed with meta.ErrTopicExists. If a request with the same token created the
// topic, it waits for the logs as CreateTopics does. Otherwise it returns that error again.
func (b *Broker) AwaitOwnTopic(ctx context.Context, spec TopicSpec) error {
	if _, known := b.Image().Topic(spec.Name); !known {
		if err := b.CatchUp(ctx); err != nil {
			return err
		}
	}
	image := b.Image()
	topic, exists := image.Topic(spec.Name)
	if !exists || spec.Token == [16]byte{} || spec.mark(topic.ID) != topic.ID {
		return fmt.Errorf("%w: %s", meta.ErrTopicExists, spec.Name)
	}
	return b.awaitUsable(ctx, image.Index, []*meta.Topic{topic})[0]
}
