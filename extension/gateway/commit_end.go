package gateway

// A group whose committed offset is past the end of a log skips the records that arrive later, so Commit rejects such an
// offset. Only a leader that has confirmed its high watermark can prove that: a new leader's lags for a moment, and so
// does a follower's. A commit needs only the coordinator, so it proceeds if a leader gives no proof in time.

import (
	"cmp"
	"context"
	"sync"
	"time"

	"ringlog/broker"
	"ringlog/extension"
)

const (
	// endLookupTimeout is how long a leader that does not respond delays a commit.
	endLookupTimeout = 5 * time.Second
	endLookupsAtOnce = 32
)

// checkEnds fails if a position is known to be past the end of its partition.
func (g *Gateway) checkEnds(ctx context.Context, topic *broker.Topic, positions []extension.Position) error {
	ctx, cancel := context.WithTimeout(ctx, endLookupTimeout)
	defer cancel()
	var lookups sync.WaitGroup
	slots, rejections := make(chan struct{}, endLookupsAtOnce), make([]error, len(positions))
	for i, p := range positions {
		if local, _ := topic.LocalFrontiers(p.Partition); p.Offset <= local.HighWatermark {
			continue
		}
		slots <- struct{}{}
		lookups.Go(func() {
			defer func() { <-slots }()
			result, err := g.askLeader(ctx, g.calls.list, topic, p.Partition, broker.TimestampLatest)
			if err == nil && result.HighWatermark != nil && p.Offset > result.logEnd() {
				rejections[i] = fail(extension.ErrOutOfRange, "cannot commit offset %d of partition %d, because the log ends at %d; nothing was committed", p.Offset, p.Partition, result.logEnd())
			}
		})
	}
	lookups.Wait()
	return cmp.Or(rejections...)
}
