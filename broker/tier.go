package broker

import (
	"context"
	"fmt"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/broker/internal/tiering"
	"ringlog/broker/tier"
	"ringlog/broker/tier/objstore"
	"ringlog/engine"
	"ringlog/record"
)

// Tier returns the broker's tiered storage, or nil if it has none. REQUIRES: Start has returned.
func (b *Broker) Tier() *tier.Tier { return b.tiers.Tier }

// openRemoteStore is replaced by tests that need a slow store.
var openRemoteStore = objstore.Open

// remoteLookupTimeout is the default of Kafka's remote.list.offsets.request.timeout.ms.
const remoteLookupTimeout = 30 * time.Second

// listTieredOffset is ListOffset across both tiers. It searches the local log first, so that a concurrent local deletion hides nothing.
func (b *Broker) listTieredOffset(ctx context.Context, log *engine.Log, topic *Topic, partition int32, timestamp int64) (ListedOffset, error) {
	local, err := b.listLocalOffset(ctx, log, topic, partition, timestamp)
	if err != nil {
		return noOffset, err
	}
	localStart := log.Frontiers().Start
	unchecked := b.tiers.MayRegain(topic, partition, 0, localStart)
	switch remote := b.node.RemoteLog(topic, partition); {
	case unchecked && (timestamp >= 0 || timestamp == TimestampMax || timestamp == TimestampEarliest && remote.Empty()):
		return noOffset, tiering.ErrRemoteUnchecked
	case remote.Empty():
	case timestamp == TimestampLatestTiered:
		return ListedOffset{remote.End - 1, -1, remote.EndEpoch}, nil
	case timestamp == TimestampPendingUpload:
		return ListedOffset{remote.End, -1, -1}, nil
	case remote.Start >= localStart:
	case timestamp == TimestampEarliest: // without the epoch, which would take a request to the store
		return ListedOffset{remote.Start, -1, -1}, nil
	case timestamp >= 0 || timestamp == TimestampMax:
		if b.tiers.Tier == nil {
			return noOffset, tiering.ErrNoRemoteStore
		}
		ctx, cancel := context.WithTimeoutCause(ctx, remoteLookupTimeout, fmt.Errorf("%w: tiered storage does not respond", ErrUnreadable))
		defer cancel()
		s := timeSearch{found: local, timestamp: timestamp, start: remote.Start}
		err := b.tiers.Tier.Search(ctx, remote, tier.Search{End: localStart, LatestFirst: timestamp == TimestampMax, Wanted: s.wanted, Visit: s.visit})
		return s.found, err
	}
	return local, nil
}

// timeSearch improves on the result of a lookup by timestamp.
type timeSearch struct {
	found            ListedOffset
	timestamp, start int64
}

// wanted reports whether records from offset first on, with this largest timestamp, may include a better result.
func (s *timeSearch) wanted(first, latest int64) bool {
	if s.timestamp == TimestampMax {
		return latest > s.found.Timestamp || latest == s.found.Timestamp && first < s.found.Offset
	}
	return latest >= s.timestamp && (s.found == noOffset || first < s.found.Offset)
}

func (s *timeSearch) visit(batch record.Batch) (err error) {
	candidate, ok := ListedOffset{LeaderEpoch: batch.LeaderEpoch()}, false
	if s.timestamp == TimestampMax {
		candidate.Offset, candidate.Timestamp, ok, err = node.MaxTimestamp(batch, s.start)
	} else {
		candidate.Offset, candidate.Timestamp, ok, err = node.FindTimestamp(batch, s.timestamp, s.start)
	}
	if ok && s.wanted(candidate.Offset, candidate.Timestamp) {
		s.found = candidate
	}
	return err
}
