package queue

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"ringlog/broker/internal/node"
	"ringlog/broker/internal/tiering"
	"ringlog/cluster/rpc"
	"ringlog/engine"
	"ringlog/group"
	"ringlog/group/coord"
	"ringlog/group/share"
	"ringlog/record"
)

// shareLog gives a queue the leader epochs of a partition that this broker leads, including those in tiered storage.
type shareLog struct {
	service                *Service
	topic                  *node.Topic
	partition, leaderEpoch int32
	local                  *engine.Log
}

func (l shareLog) start() int64 {
	return l.service.tiers.PossibleLogStart(l.topic, l.partition, l.local.Frontiers().Start)
}

// rejoin moves a stored state back to where the log may differ from the one that it has read.
func (l shareLog) rejoin(ctx context.Context, state *share.Partition, written *share.Written) error {
	next, storedEpoch := state.Position()
	if l.service.tiers.MayRegain(l.topic, l.partition, next, l.local.Frontiers().Start) {
		return tiering.ErrRemoteUnchecked
	}
	end, err := state.CommonEnd(l.start(), l.local.Frontiers().Next, func(epoch int32) (int32, int64, error) {
		return l.epochEnd(ctx, epoch, next)
	})
	if err != nil {
		return err
	}
	if start := l.start(); storedEpoch < 0 && start < next && l.mayHaveLostEnd() {
		l.service.LimitedLogger.Warn("a queue position without a leader epoch goes back to the log start because records may have been lost",
			"topic", l.topic.Name, "partition", l.partition, "offset", next, "remedy", "to start elsewhere, stop the workers and run ringlog queue reset")
		end = start
	}
	if limit := min(end, next); storedEpoch < 0 && (l.relaxed() || !l.topic.ReadOnly()) && l.start() < limit {
		if end, err = l.endOfEpochs(ctx, l.lastKnownEpoch(written), limit); err != nil {
			return err
		} else if end < limit {
			l.service.LimitedLogger.Warn("a queue position without a leader epoch goes back to records that may be newer than it",
				"topic", l.topic.Name, "partition", l.partition, "offset", next, "to", end,
				"remedy", "to start elsewhere, stop the workers and run ringlog queue reset")
		}
	}
	if err = state.Rejoin(end, func(offset int64) (int32, error) { return l.epochBefore(ctx, offset) }); err == nil {
		l.passEmpty(ctx, state, next)
	}
	return err
}

// mayHaveLostEnd reports whether the log may ever have used offsets twice. A position without an epoch cannot show that
// it is later than that: a reset erases the epoch of its leader, and each load by release 6d14751 renews the record.
func (l shareLog) mayHaveLostEnd() bool {
	return l.topic.Partitions[l.partition].UncleanEpoch > 0 || l.service.restoredMillis() > 0
}

func (l shareLog) relaxed() bool { return l.topic.Config.FlushMessages > 1 }

// endOfEpochs returns the lowest offset, up to limit, that a power loss in epoch last or later may have given to another
// record. Such a loss leaves no trace but a new leader epoch.
func (l shareLog) endOfEpochs(ctx context.Context, last int32, limit int64) (int64, error) {
	if last >= l.topic.Partitions[l.partition].LeaderEpoch {
		return limit, nil
	}
	found, end, err := l.epochEnd(ctx, last, limit)
	if found < 0 || found > last {
		return l.start(), err
	}
	return max(min(end, limit), l.start()), err
}

// epochBefore returns the epoch that identifies the log below offset: that of the nearest committed record, or -1.
// A copy of an empty log knows none and gives the leader's, so that a log which lacks that epoch is read from its start.
func (l shareLog) epochBefore(ctx context.Context, offset int64) (int32, error) {
	if offset == 0 {
		return -1, nil
	}
	start := l.start()
	epoch, err := l.epochAt(ctx, min(max(offset-1, start), l.local.Frontiers().HighWatermark-1))
	if epoch < 0 && err == nil { // without an epoch, rejoin would undo a reset
		epoch = l.topic.Partitions[l.partition].LeaderEpoch
	}
	return epoch, err
}

// epochAt returns the epoch of a committed offset, or -1 if it was deleted.
func (l shareLog) epochAt(ctx context.Context, offset int64) (int32, error) {
	s, p := l.service, &l.topic.Partitions[l.partition]
	epoch, err := s.EpochAt(ctx, s.LogID(p), offset, p.LeaderEpoch)
	if err != nil {
		return -1, err
	}
	_, listedFrom, err := s.Engine.EpochEnd(ctx, s.LogID(p), -1) // afterwards, since retention shortens the list
	remote := s.RemoteLog(l.topic, l.partition)
	switch {
	case err != nil || 0 <= listedFrom && listedFrom <= offset:
		return epoch, err
	case remote.Empty() || offset < remote.Start:
		return -1, nil
	case offset == remote.End-1:
		return remote.EndEpoch, nil
	}
	f := s.fetchNow(ctx, l.topic, l.partition, offset, 1)
	defer f.Release()
	epoch = -1
	if err = f.Err; err == nil {
		_, _, err = node.VisitAll(f.Batches, offset, func(batch record.Batch) (bool, error) {
			if batch.LastOffset() >= offset {
				epoch = batch.LeaderEpoch()
			}
			return epoch < 0, nil
		})
	}
	if err == nil && epoch < 0 {
		err = fmt.Errorf("%w: tiered storage has not returned offset %d", engine.ErrUnreadable, offset)
	}
	return epoch, err
}

// epochEnd is a share.EpochEnd for the log below limit. The local log forgets the epochs that only tiered storage has,
// so it searches there. If the log is intact, that takes one read.
func (l shareLog) epochEnd(ctx context.Context, epoch int32, limit int64) (found int32, end int64, err error) {
	found, end, err = l.service.host.EpochEnd(ctx, l.topic, l.partition, l.leaderEpoch, epoch)
	low, high := l.start(), min(end, limit)
	if err != nil || end > l.local.Frontiers().Start || low >= high {
		return found, end, err
	}
	for probe := high - 1; low < high; probe = low + (high-low)/2 {
		switch at, err := l.epochAt(ctx, probe); {
		case err != nil:
			return -1, -1, err
		case at > epoch:
			high = probe
		case at < 0: // deleted meanwhile
			low = probe + 1
		default:
			found, low = at, probe+1
		}
	}
	return found, low, nil
}

type shareEpochsRequest struct {
	Positions  []sharePosition
	ImageIndex uint64
}

type sharePosition struct {
	Topic     [16]byte
	Partition int32
	Offset    int64
}

// ResetEpochs asks the leaders for group.AlterShareOffsets.Epochs.
func (s *Service) ResetEpochs(ctx context.Context, offsets []group.ShareOffset) ([]int32, error) {
	image, epochs, led := s.Image(), slices.Repeat([]int32{-1}, len(offsets)), map[int32][]int{}
	for i, o := range offsets {
		if topic, ok := image.TopicByID(o.Topic); ok && o.Offset > 0 && o.Partition >= 0 && int(o.Partition) < len(topic.Partitions) {
			leader := topic.Partitions[o.Partition].Leader
			led[leader] = append(led[leader], i)
		}
	}
	responses, failures := rpc.Each(slices.Collect(maps.Keys(led)), func(leader int32) ([]int32, error) {
		request := shareEpochsRequest{ImageIndex: image.Index}
		for _, i := range led[leader] {
			request.Positions = append(request.Positions, sharePosition{offsets[i].Topic, offsets[i].Partition, offsets[i].Offset})
		}
		return s.calls.shareEpochs.Call(ctx, leader, request)
	})
	for leader, indexes := range led {
		if len(responses[leader]) != len(indexes) {
			return nil, fmt.Errorf("%w: a reset needs the leader of each partition: %v", coord.ErrUnavailable, failures[leader])
		}
		for at, i := range indexes {
			epochs[i] = responses[leader][at]
		}
	}
	return epochs, nil
}

func (s *Service) serveShareEpochs(ctx context.Context, r shareEpochsRequest) ([]int32, error) {
	if err := s.AwaitIndex(ctx, r.ImageIndex); err != nil {
		return nil, err
	}
	ctx, epochs := s.host.ShareConfirmation(ctx), make([]int32, len(r.Positions))
	for i, at := range r.Positions {
		topic, log, err := s.ledPartition(SharePartition{at.Topic, at.Partition}, node.LeaderEpochAny)
		if err == nil {
			err = s.host.ConfirmLeader(ctx, topic.Topic, at.Partition)
		}
		if err == nil {
			epochs[i], err = shareLog{s, topic, at.Partition, node.LeaderEpochAny, log}.epochBefore(ctx, at.Offset)
		}
		if err != nil {
			return nil, err
		}
	}
	return epochs, nil
}

// lastKnownEpoch returns the last leader epoch that is known to have begun before a position without an epoch was
// stored. A later one may have reused offsets: nothing records that a topic was once relaxed and lost its end.
func (l shareLog) lastKnownEpoch(written *share.Written) (last int32) {
	if l.relaxed() {
		return 0
	}
	if l.topic.Mirror != nil {
		last = l.topic.Mirror.PromotionEpoch // no loss precedes the first epoch of local writes
	}
	if written != nil && !l.service.Image().Clustered() { // each startup gives all partitions one epoch, above all earlier ones
		last = max(last, written.CoordinatorEpoch)
	}
	return last
}

func isGapBatch(batch record.Batch) bool {
	return batch.RecordCount() == 0 && batch.ProducerEpoch() == record.GapProducerEpoch
}

// markHoles adds to the gap batches the offsets without any batch, and those that a mirror has not copied. Other empty
// batches cover unused or compacted offsets. It is for topics that are not compacted.
func (c *shareChunk) markHoles(mirroredBelow int32) {
	next := c.from
	for i := range c.batches {
		b := &c.batches[i]
		end := b.First
		if len(b.Holes) > 0 || b.Empty && b.Epoch < mirroredBelow {
			end = b.Last + 1
		}
		if next < end {
			b.Holes = []share.Hole{{First: next, Last: end - 1}}
		}
		next = b.Last + 1
	}
}

// passEmpty moves a state that has gone back from offset before over the offsets without records. Their jobs are finished
// or were counted when it went back. After a failed read the state stays, and they are counted again.
func (l shareLog) passEmpty(ctx context.Context, state *share.Partition, before int64) {
	next, _ := state.Position()
	if next >= before || next < l.local.Frontiers().Start {
		return
	}
	_ = l.service.ScanBy(ctx, l.local, next, 1, func(batch record.Batch) (bool, error) {
		if batch.RecordCount() > 0 {
			return false, nil
		}
		state.Pass(min(batch.LastOffset()+1, before), batch.LeaderEpoch())
		return batch.LastOffset()+1 < before, nil
	})
}

// unusedOffsets returns share.Partition.Unused.
func unusedOffsets(topic *node.Topic, partition int32) (unused []share.Hole) {
	for _, u := range topic.Partitions[partition].Unused {
		unused = append(unused, share.Hole(u))
	}
	return unused
}
