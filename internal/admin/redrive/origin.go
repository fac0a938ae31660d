package redrive

import (
	"context"

	"ringlog/internal/base/share"
)

// Origins is implemented by a Cluster whose topics may come from a mirror.
type Origins interface {
	// Origin returns the id that a topic has at the mirror's source, or "".
	Origin(ctx context.Context, topic string) (string, error)
}

// locate is Cluster.Source. For a letter from the source of a mirror, it returns the id that the topic has there.
func (r *run) locate(ctx context.Context, s share.Source) (id string, start int64, err error) {
	id, start, err = r.cluster.Source(ctx, s.Topic, s.Partition)
	if origins, ok := r.cluster.(Origins); ok && err == nil && id != "" && s.TopicID != "" && s.TopicID != id {
		id, err = origins.Origin(ctx, s.Topic)
	}
	return id, start, err
}
