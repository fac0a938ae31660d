package gateway

// A group whose committed offset is past the end of a log skips the records that arrive later, so Commit rejects such an
// offset. Only a leader that has confirmed its high watermark can prove that: a new leader's lags for a moment, and so
// does a follower's. A commit needs only the coordinator, so it proceeds if a leader gives no proof in time.

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"ringlog/broker"
	"ringlog/extension"
	"ringlog/meta"
)

const (
	// endLookupTimeout is the longest that a leader that does not respond delays a commit.
	endLookupTimeout = 5 * time.Second
	endLookupsAtOnce = 32
)

// checkEnds fails if a claim is known to be past the end of its partition, or to follow a record that was truncated.
// It gives a claim the epoch that the node's replica or the leader has for it, which is then stored with the offset.
func (g *Gateway) checkEnds(ctx context.Context, topic *broker.Topic, claims []claim) error {
	timeout := endLookupTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2) // the other half is for the coordinator
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var lookups sync.WaitGroup
	slots, rejections := make(chan struct{}, endLookupsAtOnce), make([]error, len(claims))
	for i, p := range claims {
		state, claimed := &topic.Partitions[p.Partition], p.Lineage.Epoch
		isCurrent := claimed-1 == state.LeaderEpoch
		localEpoch := g.localEpochBefore(ctx, topic, p.Partition, p.Offset)
		// An epoch from the history is that of the end of a page, so it can be too high for an offset within the page.
		if claimed == 0 || isCurrent && localEpoch > 0 && localEpoch < claimed {
			claims[i].Lineage.Epoch = localEpoch
		}
		// Only a later leader can have truncated a record, and a partition without one has nobody to ask.
		mayDiverge := claimed > 0 && !isCurrent && claimed != localEpoch && state.Leader != meta.NoLeader
		if local, _ := topic.LocalFrontiers(p.Partition); p.Offset <= local.HighWatermark && !mayDiverge {
			continue
		}
		slots <- struct{}{}
		lookups.Go(func() {
			defer func() { <-slots }()
			result, err := g.lookUpEnd(ctx, topic, p)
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

// lookUpEnd has the leader check a claim. Unlike askLeader, it does not wait for a partition to get a leader.
func (g *Gateway) lookUpEnd(ctx context.Context, topic *broker.Topic, c claim) (offsetResult, error) {
	request := offsetRequest{Topic: topic.ID, Partition: c.Partition, At: broker.TimestampLatest, Offset: c.Offset, Epoch: c.Lineage.Epoch}
	var response message[offsetResult]
	err := g.retry(ctx, func() error {
		leader, err := g.leaderOf(topic, c.Partition)
		if _, leaderless := errors.AsType[leaderlessError](err); leaderless {
			return fail(codeFinal, "%v", err)
		}
		if err == nil {
			response, err = g.calls.list.call(ctx, leader, message[offsetRequest]{Body: request})
		}
		return err
	})
	return response.Body, err
}

// localEpochBefore returns the extension.Lineage.Epoch of an offset without asking another node. It returns 0 unless
// this node's replica is in sync and has the record before the offset below its high watermark.
func (g *Gateway) localEpochBefore(ctx context.Context, topic *broker.Topic, partition int32, offset int64) int32 {
	local, exists := topic.LocalFrontiers(partition)
	if !exists || offset <= local.Start || offset > local.HighWatermark {
		return 0
	}
	state := &topic.Partitions[partition]
	if state.Leader == g.Broker.NodeID() { // this includes a standalone broker, whose logs publish no state
		return g.epochBefore(ctx, &broker.FetchPart{Topic: topic, Partition: partition, Offset: offset, Start: local.Start})
	}
	if !slices.Contains(state.ISR, g.Broker.NodeID()) {
		return 0
	}
	return g.replicaEpochBefore(topic, partition, offset)
}
