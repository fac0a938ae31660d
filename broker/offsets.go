package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/record"
)

// Timestamps with a meaning of their own in ListOffset, as Kafka numbers them.
const (
	TimestampLatest        int64 = -1 // the high watermark
	TimestampEarliest      int64 = -2 // the log start
	TimestampMax           int64 = -3 // the record with the largest timestamp (KIP-734)
	TimestampEarliestLocal int64 = -4 // the first offset on a local disk (KIP-405)
	TimestampLatestTiered  int64 = -5 // the last offset in the tier (KIP-1005)
	TimestampPendingUpload int64 = -6 // the first offset not yet in the tier (KIP-1023)
)

// timeReadBytes is how much is read at a time when looking for a timestamp: an
// index interval and the batch that may straddle it.
const timeReadBytes = 64 << 10

// ListedOffset answers ListOffset.
type ListedOffset struct {
	Offset      int64 // -1 when there is none
	Timestamp   int64 // of the record at Offset, -1 for positions that are no record
	LeaderEpoch int32 // of the record at Offset, or before the end; -1 when it is not known
}

// noOffset is the answer when no record is late enough.
var noOffset = ListedOffset{Offset: -1, Timestamp: -1, LeaderEpoch: -1}

// ListOffset finds an offset by its meaning or by time: the first record whose
// timestamp is at least the one given, exactly, also inside a compressed batch.
// Nothing at or above the high watermark is found.
func (b *Broker) ListOffset(ctx context.Context, topic *Topic, partition, leaderEpoch int32, timestamp int64) (ListedOffset, error) {
	log, err := b.node.LeaderLog(topic, partition, leaderEpoch)
	if err != nil {
		return noOffset, err
	}
	if timestamp >= TimestampLatest || timestamp == TimestampMax {
		if err := b.confirmLeader(ctx, topic.Topic, partition); err != nil {
			return noOffset, err
		}
	}
	return b.listOffsetIn(ctx, log, topic, partition, timestamp)
}

func (b *Broker) listOffsetIn(ctx context.Context, log *engine.Log, topic *Topic, partition int32, timestamp int64) (ListedOffset, error) {
	if topic.Config.Tier.Enabled {
		return b.listTieredOffset(ctx, log, topic, partition, timestamp)
	}
	return b.listLocalOffset(ctx, log, topic, partition, timestamp)
}

// listLocalOffset searches again when retention or DeleteRecords removes the records that it is reading.
func (b *Broker) listLocalOffset(ctx context.Context, log *engine.Log, topic *Topic, partition int32, timestamp int64) (ListedOffset, error) {
	for {
		listed, err := b.searchLocalLog(ctx, log, topic, partition, timestamp)
		if !errors.Is(err, ErrOffsetOutOfRange) {
			return listed, err
		}
		if ctx.Err() != nil {
			return noOffset, ctx.Err()
		}
	}
}

func (b *Broker) searchLocalLog(ctx context.Context, log *engine.Log, topic *Topic, partition int32, timestamp int64) (ListedOffset, error) {
	id := b.node.LogID(&topic.Partitions[partition])
	switch {
	case timestamp == TimestampLatest:
		// The epoch of the last batch, not the leader's own: a client hands it
		// back in OffsetForLeaderEpoch, after the next leader change too, and
		// an epoch under which nothing was appended would look like a cut log.
		epoch, _, err := b.engine.EpochEnd(ctx, id, topic.Partitions[partition].LeaderEpoch)
		return ListedOffset{Offset: log.Frontiers().HighWatermark, Timestamp: -1, LeaderEpoch: epoch}, err
	case timestamp == TimestampEarliest, timestamp == TimestampEarliestLocal:
		start := log.Frontiers().Start
		epoch, err := b.node.EpochAt(ctx, id, start, topic.Partitions[partition].LeaderEpoch)
		return ListedOffset{Offset: start, Timestamp: -1, LeaderEpoch: epoch}, err
	case timestamp == TimestampLatestTiered, timestamp == TimestampPendingUpload:
		return noOffset, nil
	case timestamp == TimestampMax:
		return b.offsetOfMaxTimestamp(ctx, log, id)
	case timestamp < 0:
		return noOffset, fmt.Errorf("%w: %d", ErrUnsupportedTimestamp, timestamp)
	}
	return b.offsetOfTimestamp(ctx, log, id, timestamp)
}

func (b *Broker) offsetOfTimestamp(ctx context.Context, log *engine.Log, id engine.LogID, timestamp int64) (ListedOffset, error) {
	hint, ok, err := b.engine.TimeHint(ctx, id, timestamp)
	if err != nil || !ok {
		return noOffset, err
	}
	status, err := b.engine.Status(ctx, id)
	if err != nil {
		return noOffset, err
	}
	start, found := status.Frontiers.Start, noOffset
	for _, segment := range status.Segments {
		// The record that makes a segment late enough may be deleted: then it is another segment's.
		from, to := max(segment.BaseOffset, hint, start), min(segment.NextOffset, status.Frontiers.HighWatermark)
		if from >= to || segment.MaxTimestamp < timestamp {
			continue
		}
		err := b.node.ScanBy(ctx, log, from, timeReadBytes, func(batch record.Batch) (bool, error) {
			offset, at, ok, err := node.FindTimestamp(batch, timestamp, start)
			if err != nil || !ok {
				return batch.LastOffset()+1 < to, err
			}
			found = ListedOffset{Offset: offset, Timestamp: at, LeaderEpoch: batch.LeaderEpoch()}
			return false, nil
		})
		if err != nil || found != noOffset {
			return found, err
		}
	}
	return noOffset, nil
}

// offsetOfMaxTimestamp returns the first record that carries the largest timestamp of all that are committed and not deleted. The
// largest of a segment may be that of a record which is neither, so that those with the largest are looked through until no other can
// have a larger one.
func (b *Broker) offsetOfMaxTimestamp(ctx context.Context, log *engine.Log, id engine.LogID) (ListedOffset, error) {
	hint, ok, err := b.engine.MaxTimestampHint(ctx, id)
	if err != nil || !ok {
		return noOffset, err
	}
	status, err := b.engine.Status(ctx, id)
	if err != nil {
		return noOffset, err
	}
	start := status.Frontiers.Start
	slices.SortStableFunc(status.Segments, func(x, y engine.SegmentStatus) int { return cmp.Compare(y.MaxTimestamp, x.MaxTimestamp) })
	found := noOffset
	for _, segment := range status.Segments {
		from, to := max(segment.BaseOffset, start), min(segment.NextOffset, status.Frontiers.HighWatermark)
		if from >= to || segment.MaxTimestamp < found.Timestamp || segment.MaxTimestamp == found.Timestamp && from > found.Offset {
			continue
		}
		if from < hint && hint < to {
			from = hint
		}
		err := b.node.ScanBy(ctx, log, from, timeReadBytes, func(batch record.Batch) (bool, error) {
			more := batch.LastOffset()+1 < to
			if batch.MaxTimestamp() < found.Timestamp {
				return more, nil
			}
			offset, at, ok, err := node.MaxTimestamp(batch, start)
			if err != nil || !ok {
				return more, err
			}
			if at > found.Timestamp || at == found.Timestamp && offset < found.Offset {
				found = ListedOffset{Offset: offset, Timestamp: at, LeaderEpoch: batch.LeaderEpoch()}
			}
			return more && at < segment.MaxTimestamp, nil
		})
		if err != nil {
			return noOffset, err
		}
	}
	return found, nil
}

// EpochEnd answers OffsetForLeaderEpoch (KIP-101, KIP-320): the largest epoch at
// or below epoch that the log knows, and the offset where it ends. One whose records were deleted ends where
// the log's first one begins. Both are -1 for an epoch that was never there.
func (b *Broker) EpochEnd(ctx context.Context, topic *Topic, partition, leaderEpoch, epoch int32) (int32, int64, error) {
	log, err := b.node.LeaderLog(topic, partition, leaderEpoch)
	if err != nil {
		return -1, -1, err
	}
	led := topic.Partitions[partition].LeaderEpoch
	if b.options.Cluster != nil && 0 <= epoch && epoch <= led {
		// Consumers may have read beyond the high watermark of a new leader.
		state := log.State()
		if state.Role.Kind == engine.RoleFollower || state.Role.Epoch != led {
			return -1, -1, ErrNotLeader
		}
		if epoch == led {
			return epoch, state.Next, nil
		}
		found, end := state.Epochs.End(epoch, state.Next)
		if p := &topic.Partitions[partition]; p.Provisional() {
			if _, electedAt := state.Epochs.End(p.UncommittedEpoch-1, state.Next); end >= electedAt {
				return -1, -1, ErrNotLeader // an absent replica may have more of this epoch
			}
		}
		return found, end, nil
	}
	if epoch == led {
		// The leader's own epoch ends where the log does, also when nothing
		// was appended under it yet.
		return epoch, log.Frontiers().HighWatermark, nil
	}
	if epoch > led || epoch < 0 {
		return -1, -1, nil
	}
	found, end, err := b.engine.EpochEnd(ctx, b.node.LogID(&topic.Partitions[partition]), epoch)
	if err == nil && found < 0 {
		return epoch, log.Frontiers().Start, nil // there is no batch: the leader's own epoch begins there
	}
	return found, end, err
}
