package broker

import (
	"context"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/engine/plan"
	"ringlog/internal/replication"
	"ringlog/internal/salvage"
	"ringlog/meta"
	"ringlog/record"
)

// deletionVerdict is the outcome of one review.
type deletionVerdict struct {
	// cleared is the offset below which the log may lose its records, and all its value once none is in doubt.
	cleared, all int64
	// setAside asks for salvage of the offsets [request.From, to).
	setAside bool
	request  salvage.Request
	to       int64
}

// reviewedLog is a local log as a review sees it.
type reviewedLog struct {
	engine.RetentionView
	id          engine.LogID
	state       engine.LogState
	timestampAt func(offset int64) int64
	// removed says that the log is deleted next. Segments then has no sizes.
	removed bool
}

func (d *deletionReviews) judgeFollower(log *engine.Log, leader replication.LeaderStart) (deletionVerdict, error) {
	d.slots <- struct{}{}
	defer func() { <-d.slots }()
	b := d.broker
	view, err := b.realEngine.ViewRetention(b.closing, log.ID())
	if err != nil {
		return deletionVerdict{}, err
	}
	return b.judgeDeletion(reviewedLog{RetentionView: view, id: log.ID(), state: log.State(),
		timestampAt: func(offset int64) int64 { return b.timestampAt(log, offset) }}, leader)
}

// setAsideRemovedPrefix reviews what a removed log has below its leader's start offset. The log may be closed, so the
// timestamp of the last of those batches stands for their age.
func (b *Broker) setAsideRemovedPrefix(ctx context.Context, s *suspect, disk int, source *salvage.Source) error {
	leader := replication.LeaderStart{Topic: s.topic.ID, Partition: s.partition.ID, Start: s.leader.Start, End: s.leader.End}
	offsets, timestamp, err := source.Prefix(ctx, reviewedStart(b.Image(), leader))
	if err != nil || offsets.From >= offsets.To {
		return err
	}
	topic, err := b.TopicByID(s.topic.ID)
	if err != nil {
		return err
	}
	log := reviewedLog{id: engine.LogID(s.log), timestampAt: func(int64) int64 { return timestamp }, removed: true}
	config := node.LogConfig(&topic.Config)
	log.state.Epochs, log.state.Next = s.leader.Epochs, s.leader.End
	log.Retain = plan.Retain{NowMillis: b.Now(), RetentionMillis: config.RetentionMillis, RetentionBytes: config.RetentionBytes, Start: offsets.From, Delete: config.Delete}
	log.Segments = []plan.Retained{{BaseOffset: offsets.From, NextOffset: offsets.To, CreatedMillis: timestamp, AppendedMillis: timestamp}}
	v, err := b.judgeDeletion(log, leader)
	if err == nil && v.setAside {
		_, err = b.salvage.store.AddBelow(ctx, disk, v.request, v.to, source)
	}
	return err
}

func (b *Broker) judgeDeletion(log reviewedLog, leader replication.LeaderStart) (v deletionVerdict, err error) {
	image := b.Image()
	topic, err := b.TopicByID(leader.Topic)
	if err != nil {
		return v, err
	}
	p, retain := &topic.Partitions[leader.Partition], log.Retain
	deletion := plan.LeaderDeletion{Start: reviewedStart(image, leader), End: leader.End, Bytes: -1, LastTimestamp: -1}
	retain.Start = max(retain.Start, replication.DeletedBelow(p.Deleted, &log.state))
	v.all = min(leader.Start, log.Segments[len(log.Segments)-1].NextOffset)
	if tiered(image, leader) { // the engine leaves retention to the tier
		retain.Delete = topic.Config.Delete && !topic.Config.DeleteHeld
		deletion.Bytes = retain.LogBytes + image.RemoteLog(leader.Topic, leader.Partition).Bytes
	}
	if log.Suspended && !leader.Reset { // its settings may be as outdated as the leader's
		retain.Delete = false
	}
	if justified, _ := retain.Review(log.Segments, deletion); justified >= deletion.Start {
		return deletionVerdict{cleared: v.all}, nil
	}

	witnessed := false
	others := b.damage.askReplicas([]damagedLog{{PartitionName: PartitionName{topic.Name, leader.Partition}, topic: topic}})[0]
	for broker, other := range others {
		retain.Start = max(retain.Start, replication.DeletedBelow(other.Deleted, &log.state))
		if other.Start >= deletion.Start && broker == p.Leader {
			deletion.Bytes = max(deletion.Bytes, other.Bytes)
			if other.Retained.Start >= deletion.Start && !tiered(image, leader) {
				deletion.Bytes, deletion.SizeExact = other.Retained.Bytes, true
			}
		} else if other.Start >= deletion.Start {
			witnessed = true
		}
	}
	v.to = min(deletion.Start, v.all)
	deletion.LastTimestamp, deletion.SizeDoubtful = log.timestampAt(v.to-1), topic.Config.Compact || log.removed && deletion.Bytes < 0
	justified, contradicted := retain.Review(log.Segments, deletion)
	if justified >= deletion.Start {
		return deletionVerdict{cleared: v.all}, nil
	}
	if _, responded := others[p.Leader]; !responded { // it may have the explanation
		return deletionVerdict{cleared: justified}, errNotCompared
	}
	// Before deletions are recorded, this one may be a user's, which must take effect. A second replica without the
	// records has set them aside, or has seen a shorter retention while this one was away.
	recorded := image.Finalized(meta.FeatureRecordedDeletions)
	v.cleared, v.setAside = justified, leader.Reset || log.removed || contradicted && !(recorded && retain.Paused)
	v.request = salvage.Request{Topic: topic.Name, TopicID: topic.ID, Partition: leader.Partition, Log: meta.LogID(log.id), From: justified,
		Reason: salvage.ReasonRetention, Accepted: !recorded || witnessed || !contradicted}
	return v, nil
}

// timestampAt returns the largest timestamp of the batch with an offset, or -1 if it cannot be read.
func (b *Broker) timestampAt(log *engine.Log, offset int64) int64 {
	read := &engine.Read{Parts: []engine.ReadPart{{Log: log, Offset: offset, BytesMax: 1, Bound: engine.BoundNext}}, BytesMax: 1, Aside: true}
	if b.node.AwaitRead(b.closing, read) != nil {
		return -1
	}
	defer read.Release()
	for _, piece := range read.Parts[0].Batches {
		if batch, _, err := record.Next(piece); err == nil {
			return batch.MaxTimestamp()
		}
	}
	return -1
}
