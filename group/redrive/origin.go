package redrive

import (
	"context"
	"errors"

	"ringlog/group/share"
)

// A letter that has passed several mirrors is matched to its record by checksum, and counts as expired if it has
// neither that nor a copy.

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
		if err == nil && id != "" && id != s.TopicID && s.Checksum != 0 {
			id, err = r.earlierOrigin(ctx, s)
		}
	}
	return id, start, err
}

// earlierOrigin handles a letter that may have passed several mirrors, as after a failback. Only the last source's id
// is known, so it returns the letter's id if the leader compares checksums, and otherwise "".
func (r *run) earlierOrigin(ctx context.Context, s share.Source) (string, error) {
	probe := share.Redrive{Check: []int64{s.Offset}, Checksums: map[int64]uint32{s.Offset: s.Checksum}}
	switch result, _, err := r.cluster.Revive(ctx, s.Topic, s.Partition, probe); {
	case result.Checked:
		return s.TopicID, nil
	case errors.Is(err, ErrRejected):
		return "", nil
	default:
		return "", err
	}
}
