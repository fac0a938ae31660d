package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"ringlog/group"
	"ringlog/internal/base/queuetag"
	"ringlog/internal/base/share"
	"ringlog/internal/cluster/rpc"
	"ringlog/meta"
)

// ExportQueue returns the stored progress of a share group for a mirror. It leaves out the partitions that an older
// release leads.
func (b *Broker) ExportQueue(ctx context.Context, groupID string) (map[meta.TopicID]queuetag.Exported, error) {
	stored, err := b.shareStates(ctx, groupID)
	if err != nil {
		return nil, err
	}
	image, led := b.Image(), map[int32][]group.ShareState{}
	for _, s := range stored.States {
		if topic, ok := image.TopicByID(s.Topic); ok && int(s.Partition) < len(topic.Partitions) && len(s.Snapshot) > 0 {
			leader := topic.Partitions[s.Partition].Leader
			led[leader] = append(led[leader], s)
		}
	}
	responses, failures := rpc.Each(slices.Collect(maps.Keys(led)), func(leader int32) ([]queuetag.Progress, error) {
		return b.calls.shareExport.Call(ctx, leader, led[leader])
	})
	exported := map[meta.TopicID]queuetag.Exported{}
	for leader, states := range led {
		for i, s := range states {
			if exported[s.Topic] == nil {
				exported[s.Topic] = queuetag.Exported{}
			}
			if i < len(responses[leader]) {
				exported[s.Topic][s.Partition] = responses[leader][i]
			} else if !errors.Is(failures[leader], rpc.ErrUnsupported) {
				exported[s.Topic][s.Partition] = queuetag.Progress{Error: fmt.Sprint("no response from its leader: ", failures[leader])}
			}
		}
	}
	return exported, nil
}

func (b *Broker) serveShareExport(ctx context.Context, states []group.ShareState) ([]queuetag.Progress, error) {
	ctx, rows := b.ShareConfirmation(ctx), make([]queuetag.Progress, len(states))
	for i, s := range states {
		if state, err := b.peekShare(ctx, s); err != nil {
			rows[i].Error = err.Error()
		} else {
			rows[i].Progress = state.Progress()
		}
	}
	return rows, nil
}

// peekShare compares a state with the log as a load would, since the log may have lost records after the last store.
func (b *Broker) peekShare(ctx context.Context, s group.ShareState) (*share.Partition, error) {
	topic, log, err := b.ledPartition(SharePartition{s.Topic, s.Partition}, LeaderEpochAny)
	if err != nil {
		return nil, err
	}
	state, err := share.Restore(s.Snapshot)
	if err != nil {
		return nil, err
	}
	state.RestoreMarks(s.Marks)
	err = shareLog{b, topic, s.Partition, LeaderEpochAny, log}.rejoin(ctx, state, s.Written)
	return state, err
}

// MirrorQueue is MirrorOffsets for a share group. It sets the epochs of the request.
func (b *Broker) MirrorQueue(ctx context.Context, index uint64, request group.MirrorShare) (group.ShareMirrored, error) {
	if err := b.node.AwaitIndex(ctx, index); err != nil {
		return group.ShareMirrored{}, err
	}
	b.reconciler.settle()
	offsets := make([]group.ShareOffset, len(request.Partitions))
	for i, p := range request.Partitions {
		offsets[i] = group.ShareOffset{Topic: p.Topic, Partition: p.Partition, Offset: p.Progress.Next}
	}
	epochs, err := b.resetEpochs(ctx, offsets)
	if err != nil {
		return group.ShareMirrored{}, err
	}
	for i, epoch := range epochs {
		request.Partitions[i].Epoch = epoch
	}
	result, err := AskShareGroup[*group.ShareMirrored](ctx, b, request.GroupID, &request)
	if err != nil {
		return group.ShareMirrored{}, err
	}
	if result.Changed {
		b.queueStarts.record(request.GroupID)
	}
	return *result, result.Err
}

// previewRedrive serves a dry run in a mirrored topic from the stored state, if no leader owns that. A load would stop
// the share-partition from following the source.
func (b *Broker) previewRedrive(ctx context.Context, r redriveRequest) (result share.Redriven, done bool, err error) {
	id := SharePartition{r.Topic, r.Partition}
	topic, log, err := b.ledPartition(id, LeaderEpochAny)
	if err != nil || topic.Mirror == nil || len(r.Offsets) > 0 {
		return result, false, err
	}
	stored, err := b.shareStates(ctx, string(r.Group))
	at := slices.IndexFunc(stored.States, func(s group.ShareState) bool { return s.Topic == r.Topic && s.Partition == r.Partition && s.Token == 0 })
	if at < 0 {
		return result, false, err
	}
	state, err := b.peekShare(ctx, stored.States[at])
	if err != nil {
		return result, false, err
	}
	reader, ends := sharePartition{broker: b, id: id, ctx: ctx}, log.Frontiers()
	if err := reader.findSources(topic, &r.Redrive, ends.Next); err != nil {
		return result, false, err
	}
	result, _ = state.Redrive(r.Redrive, b.tiers.PossibleLogStart(topic.local(), r.Partition, ends.Start), ends.Next)
	return result, true, nil
}
