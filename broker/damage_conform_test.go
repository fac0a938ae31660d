package broker

import (
	"context"

	"ringlog/broker/internal/node"
	"ringlog/broker/internal/repairer"
	"ringlog/cluster/rpc"
	"ringlog/engine"
)

// RequestHandover asks the leader of partition 0 to pass it to this broker, as a preferred election does.
func (b *Broker) RequestHandover(ctx context.Context, topic *Topic) error {
	return b.handOver(ctx, b.Image(), []rpc.HandoverItem{{Topic: topic.ID, LeaderEpoch: topic.Partitions[0].LeaderEpoch, Candidates: []int32{b.NodeID()}}})[0]
}

// SpecOf returns the spec with which the broker would open partition 0 at startup.
func (b *Broker) SpecOf(topic *Topic) engine.LogSpec {
	return b.logSpec(topic.Topic, &topic.Partitions[0], node.LogConfig(&topic.Config))
}

// ReadForUpload reads one batch of partition 0 as an upload to tiered storage does.
func (b *Broker) ReadForUpload(topic *Topic, offset int64) error {
	_, err := b.tiers.Log(topic.LocalLog(0), topic.ID, 0).Read(b.closing, nil, offset, 1)
	return err
}

// Probe gives access to the repair of partition 0.
func (b *Broker) Probe(topic *Topic) repairer.Probe {
	return repairer.Probe{DamageWatch: &b.repair.Damage, Of: topic}
}
