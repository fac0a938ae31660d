package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/group"
	"ringlog/group/txn"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication"
	"ringlog/replication/salvage"
)

// sealTimeout bounds one attempt to seal a mirrored partition.
const sealTimeout = 5 * time.Second

// ErrMirrored is how a shard rejects a write to a read-only topic. Requests normally get meta.ErrMirrored first.
var ErrMirrored = replica.ErrMirrored

// ChangeMirror proposes one of the commands of mirrors, and returns once this broker has carried it out.
func (b *Broker) ChangeMirror(ctx context.Context, command meta.Command) (meta.Applied, error) {
	return b.node.ProposeChange(ctx, command)
}

// PrepareTopic checks a spec, resolves its defaults and draws its ids.
func (b *Broker) PrepareTopic(spec TopicSpec) (meta.NewTopic, error) { return b.newTopic(&spec) }

// MirrorLog is the log of a mirrored partition that this broker leads. Its appends fail once the leader epoch changes.
type MirrorLog struct {
	broker    *Broker
	topic     *Topic
	partition int32
	epoch     int32
	log       *engine.Log
}

// MirrorLog returns a partition's log once its shard leads under the epoch, so that no earlier append can follow.
func (b *Broker) MirrorLog(id meta.TopicID, partition, epoch int32) (*MirrorLog, error) {
	topic, err := b.TopicByID(id)
	if err != nil {
		return nil, err
	}
	log, err := b.node.LeaderLog(topic, partition, epoch)
	if err != nil {
		return nil, err
	}
	if role := log.State().Role; b.options.Cluster != nil && (role.Kind == engine.RoleFollower || role.Epoch != epoch) {
		return nil, ErrNotLeader
	}
	return &MirrorLog{b, topic, partition, epoch, log}, nil
}

// Frontiers returns the log's positions. Start includes tiered storage.
func (l *MirrorLog) Frontiers() engine.Frontiers {
	f := l.log.Frontiers()
	f.Start = l.broker.tiers.LogStart(l.topic, l.partition, f.Start)
	return f
}

// Append appends batches at the offsets that they have, and overwrites their leader epochs. consumed is called when
// their memory is free, and then done when they are committed or one has failed. Neither may block.
// The first dead letter from a source makes Append wait for the metadata quorum.
func (l *MirrorLog) Append(batches []record.Batch, consumed func(), done func(error)) {
	if err := l.broker.queues.ProtectMirroredCopies(l.topic.ID, batches); err != nil {
		consumed()
		done(err)
		return
	}
	appends, deadline := make([]engine.Append, len(batches)), l.broker.Now()+node.ReplicaWaitTimeout.Milliseconds()
	for i, batch := range batches {
		appends[i] = engine.Append{Log: l.log, Batch: batch, Mirrored: true, CheckEpoch: true, Epoch: l.epoch, DeadlineMillis: deadline}
	}
	l.broker.engine.Append(&engine.AppendGroup{Appends: appends, Owner: node.AppendOwner{OnConsumed: consumed, OnDone: done}, Series: new(engine.Series)})
}

// OpenTransactions returns the producers that have a transaction without a marker in the log.
func (l *MirrorLog) OpenTransactions(ctx context.Context) (open []txn.Producer, err error) {
	producers, err := l.broker.Producers(ctx, l.topic, l.partition)
	for _, p := range producers {
		if p.InTransaction {
			open = append(open, txn.Producer{ID: p.ID, Epoch: p.Epoch})
		}
	}
	return open, err
}

// BatchAt returns a copy of the batch that covers an offset, committed or not, or nil if the local log lacks it.
func (l *MirrorLog) BatchAt(ctx context.Context, offset int64) (record.Batch, error) {
	data, err := l.ReadAt(ctx, offset, 1)
	if errors.Is(err, ErrOffsetOutOfRange) || errors.Is(err, ErrCorruptLog) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	batch, _, err := record.Next(data)
	return batch, err
}

// ReadAt returns a copy of the local batches from the one that covers an offset, committed or not. Only the first may exceed bytesMax.
func (l *MirrorLog) ReadAt(ctx context.Context, offset int64, bytesMax int) ([]byte, error) {
	read := &engine.Read{Parts: []engine.ReadPart{{Log: l.log, Offset: offset, BytesMax: bytesMax, Bound: engine.BoundNext}}, BytesMax: bytesMax, Aside: true}
	if err := l.broker.node.AwaitRead(ctx, read); err != nil {
		return nil, err
	}
	defer read.Release()
	if len(read.Parts[0].Batches) == 0 {
		return nil, fmt.Errorf("%w: no batch at offset %d yet", ErrUnreadable, offset)
	}
	return slices.Concat(read.Parts[0].Batches...), nil
}

// SetAsideBelow copies the records below an offset to salvage. It fails if they find no room there.
func (l *MirrorLog) SetAsideBelow(ctx context.Context, offset int64) error {
	b, start := l.broker, l.Frontiers().Start
	source, disk, err := b.repair.Salvage.SourceOf(l.log)
	if err != nil {
		return err
	}
	if local := l.log.Frontiers().Start; start < local {
		return fmt.Errorf("the offsets below %d are only in tiered storage", local)
	}
	_, err = b.repair.Salvage.Store.AddBelow(ctx, disk, salvage.Request{Topic: l.topic.Name, TopicID: l.topic.ID, Partition: l.partition,
		Log: meta.LogID(l.log.ID()), From: start, Reason: salvage.ReasonSuperseded, Accepted: true, CanWait: true}, offset, source)
	return err
}

// DeleteBelow raises the start offset, whatever the cleanup policy.
func (l *MirrorLog) DeleteBelow(ctx context.Context, offset int64) error {
	if err := l.broker.tiers.Trim(ctx, l.topic, l.partition, offset); err != nil {
		return err
	}
	if err := l.broker.repair.Deletions.Record(ctx, l.topic, l.partition, l.log, offset); err != nil {
		return err
	}
	return l.broker.engine.AdvanceStart(ctx, l.log.ID(), offset)
}

// Seal aborts the open transactions and waits until every replica that may lead has exactly this log. It returns the
// offset of the first abort marker, or the log end, and the aborted producers. It appends markers only after
// beforeAbort has succeeded, because a later attempt cannot tell them from mirrored records.
func (l *MirrorLog) Seal(ctx context.Context, beforeAbort func(end int64, open int) error) (end int64, aborted []txn.Producer, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*sealTimeout)
	defer cancel()
	if err := l.awaitIdentical(ctx); err != nil {
		return 0, nil, err
	}
	end = l.log.Frontiers().Next
	if aborted, err = l.OpenTransactions(ctx); err != nil || len(aborted) == 0 {
		return end, nil, err
	}
	if err := beforeAbort(end, len(aborted)); err != nil {
		return 0, nil, err
	}
	markers := make([]record.Batch, len(aborted))
	for i, producer := range aborted {
		if markers[i], err = (txn.Marker{Producer: producer}).Batch(l.broker.Now()); err != nil {
			return 0, nil, err
		}
		markers[i].SetBaseOffset(end + int64(i))
	}
	committed := make(chan error, 1)
	l.Append(markers, func() {}, func(err error) { committed <- err })
	return end, aborted, node.AwaitResult(ctx, committed)
}

func (l *MirrorLog) awaitIdentical(ctx context.Context) error {
	err := l.broker.awaitReplicas(ctx, l.topic.Topic, l.partition, replication.Wait{Committed: true, Identical: true, Timeout: sealTimeout})
	if f := l.log.Frontiers(); err == nil && f.HighWatermark < f.Next { // a standalone broker has not waited
		err = fmt.Errorf("%w: the offsets from %d on are not committed yet", ErrOffsetNotAvailable, f.HighWatermark)
	}
	return err
}

// MirrorOffsets stores offsets of groups that this broker coordinates, once it has the image with that index.
func (b *Broker) MirrorOffsets(ctx context.Context, index uint64, requests []group.MirrorOffsets) ([]group.OffsetsMirrored, error) {
	if err := b.node.AwaitIndex(ctx, index); err != nil {
		return nil, err
	}
	b.reconciler.settle() // the coordinators have it too
	results := make([]group.OffsetsMirrored, len(requests))
	pending := make([]GroupAnswer, len(requests))
	for i := range requests {
		pending[i] = b.StartAskGroup(requests[i].GroupID, &requests[i])
	}
	for i := range pending {
		if result, err := AwaitGroup[*group.OffsetsMirrored](ctx, pending[i]); err != nil {
			results[i].Err = err
		} else {
			results[i] = *result
		}
	}
	return results, nil
}

// AwaitLatest is CatchUp without an entry in the metadata log, for client requests that no quota bounds.
func (b *Broker) AwaitLatest(ctx context.Context) error {
	if b.options.Cluster == nil || b.options.Cluster.ConfirmedImage == nil {
		return b.CatchUp(ctx)
	}
	image, err := b.options.Cluster.ConfirmedImage(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrControlPlane, err)
	}
	return b.node.AwaitIndex(ctx, image.Index)
}

// CatchUp returns once this broker has carried out every metadata change that was committed before the call.
func (b *Broker) CatchUp(ctx context.Context) error {
	if b.options.Cluster == nil {
		return nil
	}
	result, err := b.options.Controller.Propose(ctx, meta.CreateTopics{})
	if err != nil {
		return fmt.Errorf("%w: %w", ErrControlPlane, err)
	}
	return b.node.AwaitIndex(ctx, result.(meta.CreateTopicsResult).Index)
}
