package broker

import (
	"context"

	"ringlog/meta"
)

// CommitReplacement is the last step of replacing a lost log.
func (b *Broker) CommitReplacement(ctx context.Context, command meta.ReplaceLostLog) error {
	return b.repair.Lost.Commit(ctx, command)
}
