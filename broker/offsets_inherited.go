package broker

import "context"

// ConfirmInherited waits until a fetch at offset cannot miss a record that an earlier leader has acknowledged. A new
// leader's high watermark can be below such records until its followers have reported. At other times it returns at once.
func (b *Broker) ConfirmInherited(ctx context.Context, topic *Topic, partition int32, offset int64) error {
	log, err := b.node.LeaderLog(topic, partition, LeaderEpochAny)
	if err != nil || b.replication.Load() == nil {
		return err
	}
	p, frontiers := &topic.Partitions[partition], log.Frontiers()
	if p.LeaderEpoch == 0 || offset < frontiers.HighWatermark || offset >= frontiers.Next {
		return nil
	}
	_, epochStart, err := b.engine.EpochEnd(ctx, b.node.LogID(p), p.LeaderEpoch-1)
	if err != nil || offset >= epochStart {
		return err
	}
	return b.confirmLeader(ctx, topic.Topic, partition)
}
