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
	"ringlog/meta"
)

const (
	// endLookupTimeout is how long a leader that does not respond delays a commit.
	endLookupTimeout = 5 * time.Second
	endLookupsAtOnce = 32
)

// checkEnds fails if a claim is known to be past the end of its partition, or to follow a record that was truncated.
// It replaces the epoch of a claim with the one that the leader reports, which is then stored with the offset.
func (g *Gateway) checkEnds(ctx context.Context, topic *broker.Topic, claims []claim) error {
	ctx, cancel := context.WithTimeout(ctx, endLookupTimeout)
	defer cancel()
	var lookups sync.WaitGroup
	slots, rejections := make(chan struct{}, endLookupsAtOnce), make([]error, len(claims))
	for i, p := range claims {
		// Only a later leader can have truncated a record, and a partition without one has nobody to ask. An epoch from
		// the history is that of the end of a page, so it can be too high for an offset within the page.
		state := &topic.Partitions[p.Partition]
		epochIsCurrent := p.source == nil && p.Lineage.Epoch-1 == state.LeaderEpoch
		askEpoch := p.Offset > 0 && !epochIsCurrent && state.Leader != meta.NoLeader
		if local, _ := topic.LocalFrontiers(p.Partition); p.Offset <= local.HighWatermark && !askEpoch {
			continue
		}
		slots <- struct{}{}
		lookups.Go(func() {
			defer func() { <-slots }()
			result, err := g.askLeader(ctx, g.calls.list, topic, offsetRequest{Partition: p.Partition, At: broker.TimestampLatest, Offset: p.Offset, Epoch: p.Lineage.Epoch})
			if err != nil && translate(err).Resume != nil {
				rejections[i] = err
			} else if err == nil && result.HighWatermark != nil && p.Offset > result.logEnd() {
				rejections[i] = fail(extension.ErrOutOfRange, "cannot commit offset %d of partition %d, because the log ends at %d; nothing was committed", p.Offset, p.Partition, result.logEnd())
			} else if err == nil {
				claims[i].Lineage.Epoch = cmp.Or(result.Epoch, p.Lineage.Epoch)
			}
		})
	}
	lookups.Wait()
	return cmp.Or(rejections...)
}
